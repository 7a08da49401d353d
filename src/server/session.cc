#include "server/session.h"

#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/log.h"
#include "base/numbers.h"
#include "data/effect.h"
#include "dispatch/dispatcher.h"
#include "dispatch/look_ahead.h"
#include "engine/engine.h"
#include "net/address.h"
#include "request/errors.h"
#include "resp/writer.h"

namespace holdfast::server {
namespace {

// A bulk of at least this size that is not here yet is read straight into the input buffer.
constexpr size_t kLargeRead = 32 * 1024;
// What a client may have sent ahead while this node holds it up; then nothing more is read.
constexpr size_t kMostAhead = 64 * 1024;
// Input buffers above this are given back when they are empty.
constexpr size_t kKeepCapacity = 16 * 1024;
// Bytes in front of a request with a large bulk, for what the log's payload has there beyond the
// request's own.
constexpr size_t kHeadroom = 128;
// A buffer with more than this besides a large argument isn't given away.
constexpr size_t kMostBesides = 128 * 1024;
// How long the client of a closing connection may pause in reading its last replies.
constexpr uint64_t kCloseDeadlineMs = 5000;
// How long it may take for all of them.
constexpr int64_t kLongestClosingMs = 60'000;
// Bytes of replies that a client may have been sent without reading them before the next one waits.
// More than a connection's buffers in the kernel take, so that a client that reads never waits.
constexpr size_t kMostUnreadBytes = size_t{16} << 20;
// The same of one that has yet to log in: then it is closed.
constexpr size_t kMostForStrangers = 64 * 1024;
// Bytes of replies that one client may get in a turn. Then it is the others' turn, and the bytes
// are sent while they are still in the processor's cache.
constexpr size_t kMostTurnBytes = size_t{1} << 20;
// What the commands of one client may take before it is the others' turn.
constexpr int64_t kSliceNs = 2'000'000;
// Late replies that may be on their way to a client, however short the last ones were.
constexpr size_t kMostLateReplies = 1024;
// What the requests of one client may take that are on their way to other cores.
constexpr int64_t kMostLateNs = 5'000'000;
// The part of maxmemory-clients that replies to them may take, which count when they are here.
constexpr uint64_t kLatePart = 16;
// Bytes of new replies after which the limits of the client and of all are looked at.
constexpr size_t kCheckOutputBytes = 32 * 1024;
constexpr std::string_view kLineEnd = "\r\n";
// A client at work sends its next request sooner than this after a reply.
constexpr int64_t kThinkMs = 50;

// Whether a request is a line of HTTP. A web page can have a browser send a POST to any port, whose
// body would run as inline commands. "Host:" stands before each body, whatever the method.
bool IsHttp(std::string_view name) {
  constexpr std::string_view kHost = "host:";
  return EqualsIgnoreCase(name, "post") || EqualsIgnoreCase(name.substr(0, kHost.size()), kHost);
}

}  // namespace

Session::Session(engine::Core* the_core, uint64_t the_id, net::Socket socket,
                 std::unique_ptr<net::TlsStream> tls, SessionList* list)
    : Client(the_core, the_id),
      list_(list),
      connection_(&the_core->loop(), std::move(socket), this, std::move(tls)),
      encrypting_(connection_.tls() != nullptr && !connection_.tls()->handshake_done()) {
  address = connection_.peer_address();
  local_address = connection_.local_address();
  encrypted = connection_.tls() != nullptr;
  fd = connection_.fd();
  created_ms = last_interaction_ms = core->clock().MonotonicMs();
  if (core->engine().cores() > 1) connection_.YieldToCoreLocks();
  core->access().Admit(this);
  const Status status = connection_.SetKeepAlive(static_cast<int>(core->config().tcp_keepalive_s));
  if (!status.ok() && !net::IsSocketPath(address))
    LogVerbose("client {}: keepalive: {}", address, status.message());
  core->AddClient(this);
  NoteMemory();
}

void Session::StandFor(const http::Login& login) {
  address = login.address;
  local_address = login.local_address;
  encrypted = login.encrypted;
  by_http = true;
}

Session::~Session() {
  Note(0);
  if (throttled_)
    core->engine().counters().throttled_clients.fetch_sub(1, std::memory_order_relaxed);
  engine::UnwatchAll(this);
  core->pubsub().UnsubscribeAll(this);
  if (monitor) core->engine().counters().monitors.fetch_sub(1);
  core->RemoveClient(this);
  if (!has_moved_) core->engine().ReleaseClient();
}

// ---- Input

bool Session::HasGivenUp() const {
  constexpr int64_t kLeastTimeoutMs = 1000;
  return core->engine().in_cluster() && connection_.PeerLeftAfterWaiting(kLeastTimeoutMs);
}

void Session::OnData(std::string_view bytes) {
  last_interaction_ms = core->clock().MonotonicMs();
  if (list_->HasStalled(last_interaction_ms) && HasGivenUp()) {
    TakeOfferBack();
    return Close("it has left while this node stood still");
  }
  core->stats()->input_bytes += bytes.size();
  ++core->stats()->reads;
  // Invalidations of other cores go in front of the replies.
  if (tracking != nullptr && core->has_mail() && MayProcess()) {
    stalled_ = true;
    core->ResumeLater(this);
  }
  if (offered_) {
    // The bytes are in input_ already, behind the earlier ones.
    CHECK(bytes.data() == input_.data() + offer_begin_);
    input_.resize(offer_begin_ + bytes.size());
    offered_ = false;
    if (CheckQueryBuffer(input_.size() - consumed_)) ProcessBuffered();
  } else if (input_.size() == consumed_ && MayProcess()) {
    const size_t used = Process(bytes);
    if (used < bytes.size() && !closing) Keep(bytes.substr(used));
    MarkDirty();
  } else {
    Keep(bytes);
    ProcessBuffered();
  }
  PaceInput();
  core->RequestsDone();
  NoteMemory();
}

bool Session::WaitsForOthers() const {
  // One over several partitions may be held before it counts as blocked.
  const bool may_block =
      is_held() && last_command != nullptr && last_command->has(engine::kBlocking);
  return wait() != nullptr || may_block || throttled_ || pause_ticket != 0;
}

// As `nc -N` does it: what the client has sent is run and answered, then the connection is closed.
bool Session::OnInputEnded() {
  TakeOfferBack();
  const bool is_due = !MayProcess() || input_bytes() > 0 || !replies.empty() || output_bytes() > 0;
  // The HTTP port closes its side when it gives a request up.
  if (!is_due || by_http || is_replica()) return false;
  input_ended_ = true;
  last_interaction_ms = core->clock().MonotonicMs();
  if (WaitsForOthers()) LeaveWithoutWaiting();
  if (awaits_search()) core->forwarding().router().TellPresence(id, engine::Presence::kDoubtful);
  core->ResumeLater(this);
  return true;
}

void Session::LeaveWithoutWaiting() {
  close_after_reply = true;
  MarkDirty();
  if (wait() == nullptr) {
    // Only a blocking request that holds the client is cancelled: earlier ones keep their replies.
    const engine::Pipeline* const pipeline = core->forwarding().FindPipeline(id);
    if (pipeline == nullptr) return;
    const std::shared_ptr<engine::Operation> last = pipeline->operations.back();
    if (last->holds_client() && last->blocks() && !last->is_running()) last->Cancel();
    return;
  }
  const uint64_t slot = wait()->slot;
  if (slot != 0) replies.FillNothing(slot);
  CancelWait();
}

void Session::PaceInput() {
  if (closing || throttled_) return;
  // Only reading shows that a client has left.
  const bool waits_for_commits =
      unread_ && (replies.kept().full() || muted_slots.size() > kMostLateReplies / 2);
  const bool waits_for_node = stalled_ || ((is_held() || waits_for_commits) && wait() == nullptr);
  if (waits_for_node && !lags_in_reading && input_bytes() >= kMostAhead) {
    connection_.PauseReading();
  } else if (connection_.reading_paused()) {
    connection_.ResumeReading();
  }
}

std::span<char> Session::OnReadBuffer() {
  TakeOfferBack();
  // Only a request whose missing part is known and large is worth a buffer of its own.
  const size_t wanted = parser_.bytes_wanted();
  if (input_.size() == consumed_ || !MayProcess() || wanted < kLargeRead) return {};
  MakeRoom(wanted);
  offer_begin_ = input_.size();
  input_.resize(offer_begin_ + std::min(wanted, net::Connection::kLargeReadBytes));
  offered_ = true;
  return {input_.data() + offer_begin_, input_.size() - offer_begin_};
}

void Session::TakeOfferBack() {
  if (std::exchange(offered_, false)) input_.resize(offer_begin_);
}

bool Session::CheckQueryBuffer(size_t bytes) {
  if (bytes <= core->config().query_buffer_limit_bytes) return true;
  ++core->stats()->query_buffer_limit_disconnections;
  Close("query buffer limit reached");
  return false;
}

// Sets bytes aside for later. Bounded: a client that sends more than the limit while it waits, or
// without completing a request, is closed.
void Session::Keep(std::string_view rest) {
  if (consumed_ > 0 && (consumed_ == input_.size() || consumed_ > input_.size() / 2)) {
    input_.erase(0, consumed_);
    consumed_ = 0;
  }
  if (!CheckQueryBuffer(input_.size() - consumed_ + rest.size())) return;
  if (parser_.bytes_wanted() > kLargeRead) MakeRoom(rest.size() + parser_.bytes_wanted());
  input_.append(rest);
}

// For the rest of a large bulk, at most as much as a client may buffer: at once, so that what is
// here is moved while it is little.
void Session::MakeRoom(size_t bytes) {
  const size_t limit = core->config().query_buffer_limit_bytes;
  bytes =
      std::min(bytes, limit - std::min(limit, input_bytes()) + net::Connection::kLargeReadBytes);
  if (input_.capacity() - input_.size() >= bytes) return;
  // The read that ends the bulk may bring what is behind it.
  const size_t behind = bytes < data::kSharedFrom ? 0 : net::EventLoop::kReadBufferBytes;
  std::string larger;
  // At least doubled, or a request with many large bulks would be moved for each of them.
  larger.reserve(kHeadroom + input_bytes() + std::max(bytes + behind, input_bytes()));
  larger.append(kHeadroom, '\0').append(input_, consumed_);
  input_.swap(larger);
  consumed_ = kHeadroom;
}

void Session::ProcessBuffered() {
  if (closing) return;
  TakeOfferBack();
  while (MayProcess()) {
    const bool has_permit = copy_permit.is_answered();
    const size_t bytes = has_permit ? permitted_bytes_ : std::string_view::npos;
    const size_t used = Process(std::string_view(input_).substr(consumed_, bytes));
    // What was behind a large request is in a new buffer.
    if (std::exchange(gave_input_, false)) continue;
    consumed_ += used;
    if (!has_permit || consumed_ == input_.size()) break;
  }
  if (consumed_ == input_.size()) {
    if (input_.capacity() > kKeepCapacity) {
      std::string().swap(input_);  // assigning an empty one keeps the room
    } else {
      input_.clear();
    }
    consumed_ = 0;
  }
  if (input_ended_ && WaitsForOthers()) LeaveWithoutWaiting();
  if (input_ended_ && MayProcess()) close_after_reply = true;
  MarkDirty();
}

size_t Session::Process(std::string_view input) {
  CHECK(!processing_);
  processing_ = true;
  resp::ParserLimits limits;
  limits.max_bulk_bytes = core->config().max_bulk_bytes;
  engine::LookAhead ahead(*this);
  size_t used = 0;
  checked_bytes_ = 0;
  const int64_t began_ns = core->command_ns();
  engine::Taken taken{.requests = 1};
  while (MayProcess() && used < input.size()) {
    if (answered_bytes != 0) {
      used += std::exchange(answered_bytes, 0);
      continue;
    }
    core->YieldToCoreLocks(taken.requests);
    const std::string_view rest = input.substr(used);
    limits.authenticated = authenticated || !core->access().MustAuthenticate(*this);
    if (!limits.authenticated) {
      ahead.Clear();
    } else if (ahead.empty() && parser_.idle()) {
      ahead.Read(rest, limits);
    }
    taken = ahead.empty() ? ParseAndTake(rest, limits) : TakeAhead(&ahead, rest, limits);
    if (taken.requests == 0 || gave_input_) break;
    used += taken.bytes;
    if (core->command_ns() - began_ns > kSliceNs && used < input.size() && MayProcess()) {
      stalled_ = true;
      core->ResumeLater(this);
    }
  }
  if (copy_permit.TakeQuestion()) permitted_bytes_ = input.size() - used;
  copy_permit.Expire();
  processing_ = false;
  return used;
}

bool Session::MayTake(engine::Args args) {
  if (!by_http && IsHttp(args[0])) {
    list_->HttpRefused(address);
    Close("it speaks HTTP");
    return false;
  }
  if (!MayReply()) return false;
  if (core->HoldsBack(this, args, /*has_held=*/replies.open_slots() > 0)) {
    stalled_ = true;
    return false;
  }
  return user->share() == nullptr || !MustWaitForShare(args);
}

engine::Taken Session::NoteDispatched(engine::Dispatched dispatched, size_t bytes) {
  if (dispatched == engine::Dispatched::kTryLater) {
    stalled_ = true;
    may_run_ = true;  // it is counted already
    return {};
  }
  CountForUser(bytes);
  return {.requests = 1, .bytes = bytes};
}

engine::Taken Session::TakeAhead(engine::LookAhead* ahead, std::string_view input,
                                 const resp::ParserLimits& limits) {
  static_assert(engine::LookAhead::kMostBytes < data::kSharedFrom, "see DispatchLarge");
  const engine::LookAhead::Parsed& request = ahead->front();
  if (!MayTake(request.args)) return {};
  if (request.simple != nullptr) {
    if (const auto dispatched = engine::PrepareSimple(this, ahead, input, limits)) {
      return NoteDispatched(*dispatched, /*bytes=*/0);
    }
    // A user's share is asked for each request.
    const uint32_t most = user->share() == nullptr ? UINT32_MAX : 1;
    const engine::Taken taken = engine::DispatchSimple(this, ahead, most);
    if (taken.requests > 0) {
      CountForUser(taken.bytes);
      return taken;
    }
  }
  ahead->Pop();
  return NoteDispatched(engine::Dispatch(this, request.args), request.bytes);
}

engine::Taken Session::ParseAndTake(std::string_view input, const resp::ParserLimits& limits) {
  const resp::ParseOutcome outcome = parser_.Next(input, limits);
  if (outcome == resp::ParseOutcome::kError) ProtocolError();
  if (outcome != resp::ParseOutcome::kRequest) return {};
  const size_t bytes = parser_.consumed();
  if (parser_.args().empty()) return {.requests = 1, .bytes = bytes};
  if (!MayTake(parser_.args())) return {};
  // Only what is in input_ can be given away.
  const bool may_give = bytes >= data::kSharedFrom && input.end() == std::string_view(input_).end();
  return NoteDispatched(
      may_give ? DispatchLarge(input.substr(bytes)) : engine::Dispatch(this, parser_.args()),
      bytes);
}

engine::Dispatched Session::DispatchLarge(std::string_view behind) {
  std::vector<std::string_view> args(parser_.args().begin(), parser_.args().end());
  const auto large = std::max_element(args.begin(), args.end(),
                                      [](auto a, auto b) { return a.size() < b.size(); });
  const size_t besides = parser_.consumed() - large->size() + behind.size();
  if (besides > kMostBesides) return engine::Dispatch(this, parser_.args());
  std::string others;
  others.reserve(besides);
  for (auto arg = args.begin(); arg != args.end(); ++arg) {
    if (arg == large) continue;
    const size_t begin = others.size();
    others.append(*arg);
    *arg = std::string_view(others).substr(begin);
  }
  const auto buffer = std::make_shared<std::string>(std::exchange(input_, std::string(behind)));
  const size_t consumed = std::exchange(consumed_, 0);
  core->large_argument = {*large, buffer};
  const engine::Dispatched dispatched = engine::Dispatch(this, args);
  core->large_argument = {};
  if (dispatched == engine::Dispatched::kTryLater) {
    // Nothing has been done with it.
    input_ = std::move(*buffer);
    consumed_ = consumed;
  } else {
    gave_input_ = true;
  }
  return dispatched;
}

bool Session::HasSentEnough() const {
  const size_t sent = replies.pending_requests();
  if (sent == 0) return false;
  if (static_cast<int64_t>(sent) * late_request_ns >= kMostLateNs) return true;
  const uint64_t limit = core->config().MaxmemoryClientsBytes();
  return limit != 0 && sent * late_reply_bytes >= limit / kLatePart;
}

bool Session::MayReply() {
  const size_t ahead = OutputAhead();
  if (ahead >= kMostUnreadBytes || replies.bytes() >= kMostTurnBytes || replies.kept().full() ||
      replies.open_slots() >= kMostLateReplies || HasSentEnough()) {
    unread_ = true;
    return false;
  }
  if (ahead < checked_bytes_ + kCheckOutputBytes) return true;
  checked_bytes_ = ahead;
  if (!CheckOutputLimit()) return false;
  NoteMemory();
  return !closing;
}

bool Session::MustWaitForShare(engine::Args args) {
  if (std::exchange(may_run_, false)) return false;
  // Logins and health checks come as the default user, and don't count.
  const engine::CommandTable& table = core->engine().commands();
  const engine::Command* command = table.Find(args[0]);
  if (command != nullptr && !command->subcommands.empty() && args.size() > 1) {
    command = table.FindSubcommand(*command, args[1]);
  }
  const bool is_free =
      command != nullptr &&
      (command->has(engine::kNoAuth) || (commands == 0 && command->has(engine::kChecksHealth)));
  if (is_free || list_->throttle().MayRun(this)) return false;
  throttled_ = true;
  connection_.PauseReading();
  ++core->stats()->throttled;
  core->engine().counters().throttled_clients.fetch_add(1, std::memory_order_relaxed);
  return true;
}

void Session::EndThrottle(bool may_run) {
  may_run_ = may_run;
  throttled_ = false;
  core->engine().counters().throttled_clients.fetch_sub(1, std::memory_order_relaxed);
  connection_.ResumeReading();
  Resume();
}

void Session::CountForUser(size_t bytes) const {
  engine::UserShare* const share = user->share();
  // What is published can't be slowed by reading less, and the user's other connections would pay.
  if (share != nullptr && !subscribed()) share->Take(core->clock().MonotonicNs(), 0, bytes);
}

void Session::PaceOperations() {
  // Replies in the queue don't count: they may stand behind that of an operation which waits.
  const size_t most = lags_in_reading ? kMostUnreadBytes / 2 : kMostUnreadBytes;
  const bool lags = connection_.pending_bytes() > most && !shuts_down_;
  if (lags == lags_in_reading) return;
  lags_in_reading = lags;
  lags ? PaceInput() : core->forwarding().EndPause(id);
}

void Session::ResumeWhenRead() {
  PaceOperations();
  // A client that sends all before it reads must be read, once it waits for itself alone.
  if (unread_ && connection_.reading_paused()) PaceInput();
  if (!unread_ || OutputAhead() > kMostUnreadBytes / 2 || replies.bytes() >= kMostTurnBytes ||
      replies.kept().full() || replies.open_slots() > kMostLateReplies / 2 || HasSentEnough()) {
    return;
  }
  unread_ = false;
  core->ResumeLater(this);
}

void Session::ProtocolError() {
  resp::Writer(replies.Begin(nullptr), protocol).Error("ERR " + std::string(parser_.error()));
  replies.CommitReady();
  close_after_reply = true;
}

void Session::Resume() {
  // A request that had run is undone, and would wait now.
  if (input_ended_ && !closing && waits_for_keys()) LeaveWithoutWaiting();
  stalled_ = false;
  if (is_held() || closing) return;
  // When called from inside Process (the reply came at once), the loop there goes on by itself.
  if (processing_) return;
  ProcessBuffered();
  copy_permit.Expire();
  PaceInput();
}

// ---- Output

void Session::Flush() {
  if (closing) return;
  const bool may_end = let_go_since_ms_ != 0;
  // A peer that has closed answers any reply with a reset, which would end its remaining requests.
  const bool has_rest = input_ended_ && input_bytes() > 0;
  if (may_end || has_rest) connection_.HoldBack(true);
  bool wrote = false;
  for (bool all = false; !all;) {
    out_.clear();
    SharedBytes value = replies.TakeReady(&out_);
    all = value == nullptr;
    if (out_.empty()) break;
    const size_t bytes = out_.size() + (all ? 0 : value->size() + kLineEnd.size());
    // As in Redis, a reply that is too large isn't begun.
    if (!CheckOutputLimit(bytes)) return;
    core->stats()->output_bytes += bytes;
    CountForUser(bytes);
    ++core->stats()->writes;
    wrote = true;
    if (out_.capacity() > kKeepCapacity) {
      // What the kernel doesn't take at once stays where it is.
      connection_.WriteOwned(std::exchange(out_, std::string()));
    } else {
      const bool is_last_step = all && !may_end && !close_after_reply && !move_.has_value();
      connection_.WriteWithOthers(out_, is_last_step ? core->gathered_sends() : nullptr);
    }
    if (all) break;
    connection_.WriteShared(std::move(value));
    connection_.Write(kLineEnd);
  }
  // A reply ends the time in which the client was idle, unless others caused it.
  if (wrote && !is_replica()) last_interaction_ms = core->clock().MonotonicMs();
  if (may_end && wrote && IsQuiet()) close_after_reply = true;
  if (may_end && !(close_after_reply && replies.empty())) connection_.HoldBack(false);
  if (replies.empty()) {
    NoticeSettled();
    if (close_after_reply && !MayReadToEnd()) {
      NoteMemory();
      closing = true;
      last_interaction_ms = core->clock().MonotonicMs();
      connection_.CloseAfterWrite(kCloseDeadlineMs);
    } else if (!TryMove() && CheckOutputLimit()) {
      NoteMemory();
      ResumeWhenRead();
    }
    return;
  }
  FlushWhenOpen();
  if (!CheckOutputLimit()) return;
  NoteMemory();
  ResumeWhenRead();
}

// After QUIT a client may read as late as in Redis, within the limits of any client.
bool Session::MayReadToEnd() const {
  return connection_.pending_bytes() > 0 && last_command != nullptr &&
         last_command->has(engine::kEndsConnection) && !dismissed && !shuts_down_;
}

void Session::NoteMemory() {
  if (closing) return;  // Close has subtracted it already
  // Replicas have a limit of their own, client-output-buffer-limit, as in Redis.
  const size_t bytes = is_fed() ? 0 : held_bytes();
  if (bytes == noted_bytes_) return;
  const bool grows = bytes > noted_bytes_;
  Note(bytes);
  if (grows && core->config().maxmemory_clients != 0) list_->EvictClients();
}

void Session::Note(size_t bytes) {
  core->client_bytes.fetch_add(bytes - noted_bytes_, std::memory_order_relaxed);
  noted_bytes_ = bytes;
}

bool Session::CheckOutputLimit(size_t more) {
  const auto kind = is_replica()   ? engine::ClientClass::kReplica
                    : subscribed() ? engine::ClientClass::kPubsub
                                   : engine::ClientClass::kNormal;
  const engine::OutputLimit& limit = core->config().output_limits[static_cast<size_t>(kind)];
  const size_t all_bytes = output_bytes() + more;
  // As Redis counts it: in chunks. The soft limit's time also waits until `omem` is above it.
  constexpr size_t kChunk = 20 << 10;
  const size_t over = all_bytes - std::min<size_t>(all_bytes, engine::kFreeOutputBytes);
  const size_t bytes = (over + kChunk - 1) / kChunk * kChunk;
  // Who hasn't logged in gets nothing but errors, and may not have the server keep many of them.
  const bool is_stranger =
      connection_.pending_bytes() > kMostForStrangers && core->access().MustAuthenticate(*this);
  if (bytes > limit.HardBytes() || is_stranger) {
    ++core->stats()->output_buffer_limit_disconnections;
    LogNotice("client {}: closed, {} bytes of output wait for it", address, bytes);
    Close("output buffer limit reached");
    return false;
  }
  if (limit.soft_bytes == 0 || std::min(bytes, all_bytes) <= limit.soft_bytes) {
    soft_limit_since_ms_ = 0;
    return true;
  }
  const int64_t now_ms = core->clock().MonotonicMs();
  if (soft_limit_since_ms_ == 0) soft_limit_since_ms_ = now_ms;
  const int64_t soft_ms = std::min<int64_t>(limit.soft_seconds, INT64_MAX / 1000) * 1000;
  if (now_ms - soft_limit_since_ms_ <= soft_ms) return true;
  ++core->stats()->output_buffer_limit_disconnections;
  Close("soft output buffer limit reached");
  return false;
}

void Session::OnDrained() {
  if (move_.has_value() || close_after_reply) MarkDirty();
  soft_limit_since_ms_ = 0;
  ResumeWhenRead();
}

void Session::OnEncrypted() {
  encrypting_ = false;
  ++core->stats()->tls_connections;
  engine::AccessControl& access = core->access();
  if (engine::AclUserPtr named = access.VerifyCertificate(*this, *connection_.tls())) {
    access.TakeOver(this, std::move(named), /*authenticated=*/true);
  }
}

// ---- The end

void Session::Close(std::string_view why) {
  if (is_closed()) return;
  LogVerbose("client {}: {}", address, why);
  closing = true;
  Note(0);
  connection_.Close();
}

void Session::OnClosed(net::CloseReason reason) {
  // The TLS handshake has failed, and not because this side closed the connection.
  if (encrypting_ && reason != net::CloseReason::kLocal) {
    list_->HandshakeFailed(address, connection_.CloseText());
  }
  list_->Remove(this);
}

void Session::Check(int64_t now_ms) {
  if (closing && now_ms - last_interaction_ms > kLongestClosingMs) Close("it reads too slowly");
  if (closing) return;
  PaceInput();  // it may wait for keys by now
  CheckMove();
  if (!CheckOutputLimit()) return;
  // A client that reads isn't idle, however long its reply takes.
  if (const size_t output = output_bytes(); output != seen_output_bytes_) {
    seen_output_bytes_ = output;
    last_interaction_ms = now_ms;
  }
  if (input_ended_ && now_ms - last_interaction_ms > static_cast<int64_t>(kCloseDeadlineMs)) {
    return Close("it has closed its side");
  }
  const int64_t timeout_ms = core->config().timeout_s * 1000;
  if (is_held() || replies.pending_requests() > 0 || throttled_ || pause_ticket != 0) return;
  if (timeout_ms == 0 || is_replica() || subscribed() || has_feeds()) return;
  if (now_ms - last_interaction_ms > timeout_ms) Close("idle for longer than the timeout");
}

bool Session::IsQuiet() const {
  int unread = 0;
  return replies.empty() && input_bytes() == 0 && !is_held() && !in_multi &&
         (connection_.tls() == nullptr || !connection_.tls()->input_waits()) &&
         ::ioctl(connection_.fd(), FIONREAD, &unread) == 0 && unread == 0;
}

void Session::LetGo(int64_t now_ms) {
  if (let_go_since_ms_ == 0) let_go_since_ms_ = now_ms;
  const int64_t quiet_since_ms = std::max(let_go_since_ms_, last_interaction_ms);
  const bool has_paused = now_ms - quiet_since_ms >= kThinkMs;
  const bool may_go = wait() == nullptr ? has_paused && IsQuiet() : has_paused || !wait()->is_brief;
  if (may_go) CloseForShutdown();
}

void Session::CloseForShutdown() {
  // No further request is taken; replies that are due still go out.
  stalled_ = true;
  shuts_down_ = true;
  close_after_reply = true;
  PaceOperations();
  // A client that waits may just have got what it waits for, which must not be lost.
  if (wait() != nullptr) EndWait(engine::WaitEnd::kShutdown);
  MarkDirty();
}

}  // namespace holdfast::server
