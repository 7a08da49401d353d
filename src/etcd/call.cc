#include "etcd/call.h"

#include <algorithm>

#include "base/log.h"
#include "engine/engine.h"
#include "etcd/connection.h"
#include "etcd/port.h"
#include "net/url.h"

namespace holdfast::etcd {
namespace {

// Requests of one connection that have no answer yet.
constexpr size_t kMostInputBytes = size_t{64} << 20;
constexpr size_t kRequestOverhead = 64;
// A stream's requests wait while so much of its answers is unsent. Its feeds rest far earlier.
constexpr size_t kMostUnsentBytes = size_t{32} << 20;
// A client that reads nothing of a large answer for so many seconds, while others wait, is closed.
constexpr int kMostStuckTicks = 10;
constexpr size_t kLongestHeader = 4096;
constexpr size_t kKeptOutputBytes = size_t{16} << 10;

}  // namespace

Call::Call(Connection* connection, int32_t stream)
    : connection_(connection), stream_(stream), client_(connection->core) {
  client_.heeds_load = true;
  connection_->Add(this);
}

Call::~Call() {
  is_finished_ = true;
  ongoing.reset();
  LeaveRoom();
  connection_->NoteBytes(-noted_input_, -noted_output_);
  connection_->Remove(this);
}

Port& Call::port() const { return connection_->port(); }

// ---- Requests

void Call::TakeHeader(std::string_view name, std::string_view value) {
  value = value.substr(0, kLongestHeader);
  if (name == ":path") {
    path_ = value.substr(0, value.find('?'));
    query_ = value.substr(path_.size());
  } else if (name == ":method") {
    is_post_ = value == "POST";
  } else if (name == "content-type") {
    is_grpc_ = stream_ != 0 && value.starts_with("application/grpc");
  } else if (name == "token" || name == "authorization") {
    constexpr std::string_view kBearer = "Bearer ";
    token_ = value.substr(value.starts_with(kBearer) ? kBearer.size() : 0);
  } else if (name == "hasleader" || name == "grpc-metadata-hasleader") {
    needs_leader_ = value == "true";
  } else if (name == "origin") {
    is_from_browser_ = true;
  }
}

bool Call::HasParameter(std::string_view name, std::string_view value) const {
  return std::ranges::any_of(net::QueryParameters(query_), [&](const auto& parameter) {
    return parameter.first == name && (value.empty() || parameter.second == value);
  });
}

void Call::Begin() {
  if (is_grpc_) content_type_ = "application/grpc";
  input_ = Unframer(is_grpc_);
  method_ = is_grpc_ ? FindGrpcMethod(path_) : FindHttpMethod(path_);
  if (const Error error = Admit()) return Finish(error);
  connection_->NoteCall(user_);
}

Error Call::Admit() {
  if (method_ == nullptr) {
    return is_grpc_ ? Error{Code::kUnimplemented, "unknown method"}
                    : Error{Code::kNotFound, "Not Found"};
  }
  // Any page can have a browser send a POST to any port.
  if (is_from_browser_) return {Code::kPermissionDenied, "browsers may not use the etcd port"};
  if (!is_post_ && !method_->is_page())
    return {Code::kUnimplemented, "Method Not Allowed: use POST"};
  // Pages such as /health say for themselves what is wrong.
  if (core().redirect_after_removal && !method_->is_page()) return kRemoved;
  if (connection_->is_ending()) return kStopped;
  const Error unknown = connection_->FindUser(token_, &user_);
  if (unknown && !method_->is_open) return unknown;
  prefix_ = PrefixOf(core().config(), user_ == nullptr ? "default" : user_->name());
  // Its password may be an old one; see dispatch/old_users.h.
  if (core().access().doubts_users() && !method_->is_open && !method_->may_read_own_copy)
    return kNoLeader;
  return needs_leader_ && port().HasNoLeader(prefix_) ? kNoLeader : Error();
}

bool Call::StillLoggedIn() {
  const Error unknown = connection_->FindUser(token_, &user_);
  if (unknown) Finish(unknown);
  return !unknown;
}

void Call::TakeBody(std::string_view bytes) {
  if (is_finished_ || method_->is_page() || HasOnlyRequest()) return;
  const Error error = input_.Take(bytes, [this](std::string one) { TakeMessage(std::move(one)); });
  NoteBytes();
  if (error) return Finish(error);
  if (connection_->input_bytes() > kMostInputBytes) return Finish(kTooManyRequests);
  Deliver();
}

void Call::TakeMessage(std::string message) {
  if (is_finished_ || (std::exchange(has_request_, true) && !method_->has_requests())) return;
  if (!is_grpc_) {
    std::string why;
    if (!FromJson(method_->request(), std::exchange(message, {}), &message, &why)) {
      return Finish({Code::kInvalidArgument, why});
    }
  }
  request_bytes_ += message.size() + kRequestOverhead;
  requests_.push_back(std::move(message));
}

void Call::EndBody() {
  has_input_ended_ = true;
  if (is_finished_ || HasOnlyRequest()) return;
  if (input_.bytes() > 0 || (!has_request_ && is_grpc_ && !method_->has_requests())) {
    return Finish({Code::kInvalidArgument, "the request ends before its message does"});
  }
  if (!has_request_ && !method_->has_requests()) requests_.emplace_back();
  Deliver();
}

void Call::Deliver() {
  if (std::exchange(delivers_, true)) return;
  while (!is_finished_ && !requests_.empty() && at_work_.size() < std::max(method_->at_once, 1u) &&
         unsent_bytes() < kMostUnsentBytes) {
    // A request may come long after the headers.
    if (!method_->is_open && !StillLoggedIn()) break;
    const std::string request = std::move(requests_.front());
    if (engine::UserShare* const share = user_ == nullptr ? nullptr : user_->share()) {
      const int64_t now_ns = core().clock().MonotonicNs();
      if (share->WaitNs(now_ns) > 0) {
        Finish(kTooManyRequests);
        break;
      }
      share->Take(now_ns, 1, request.size());
    }
    requests_.pop_front();
    at_work_.push_back(request.size() + kRequestOverhead);
    method_->take(*this, request);
  }
  delivers_ = false;
  NoteBytes();
  // Watches go on when their client has nothing more to say.
  if (has_input_ended_ && requests_.empty() && at_work_.empty() && ongoing == nullptr) Finish();
}

void Call::RequestDone() {
  if (is_finished_) return;
  request_bytes_ -= at_work_.front();
  at_work_.pop_front();
  Deliver();
}

void Call::Tick() {
  if (is_finished_) return CheckReading();
  if (method_ == nullptr) return;
  if (needs_leader_ && lasts() && port().HasLongHadNoLeader(prefix_)) return Finish(kNoLeader);
  if (unsent_bytes() == 0) Append({});  // gives room back
  if (ongoing != nullptr) ongoing->Tick();
  if (!requests_.empty()) Deliver();
}

// ---- Commands

void Call::Ask(std::vector<std::string> command, Replied done, bool hears_errors) {
  if (is_finished_) return;
  std::vector<std::string> again = command;
  client_.Call(std::move(command), [this, again = std::move(again), done = std::move(done),
                                    hears_errors](const resp::Reply& reply) mutable {
    if (is_finished_) return;
    if (!reply.is_error() || !IsNotMade(reply.string)) {
      if (!reply.is_error() || hears_errors) return done(reply);
      const Error why = ErrorOf(reply.string);
      if (why == kCompacted && when_compacted) return std::exchange(when_compacted, nullptr)();
      return Finish(why);
    }
    port().MakeKeyspace(prefix_, WhileAlive([this, again = std::move(again), done = std::move(done),
                                             hears_errors](const Error& error) mutable {
                          error ? Finish(error)
                                : Ask(std::move(again), std::move(done), hears_errors);
                        }));
  });
}

void Call::NameCaller() {
  client_.address = connection_->address;
  client_.acts_for = user_->name();
}

void Call::AwaitRoom(Room* room, absl::AnyInvocable<void()> read) {
  room_ = room;
  room->TryEnter() ? read() : void(ticket_ = room->Await(std::move(read)));
}

void Call::LeaveRoom() {
  if (room_ != nullptr) std::exchange(room_, nullptr)->Leave(std::exchange(ticket_, 0));
}

void Call::CheckReading() {
  const bool is_stuck = room_ != nullptr && room_ == port().room() && room_->is_wanted() &&
                        unsent_bytes() == std::exchange(ticked_bytes_, unsent_bytes());
  stuck_ticks_ = is_stuck ? stuck_ticks_ + 1 : 0;
  if (stuck_ticks_ < kMostStuckTicks || connection_->closing) return;
  LogNotice("client {}: closed, others wait while it leaves {} bytes of answers unread",
            connection_->address, connection_->output_bytes());
  ++core().stats()->output_buffer_limit_disconnections;
  connection_->Close("it doesn't read its answers");
}

// ---- Responses

void Call::Send(int64_t revision, std::string_view rest) {
  const engine::Engine& engine = core().engine();
  pb::Done first;
  pb::Header& header = *first.mutable_header();
  // Clients take 0 for none. A node that is alone has none.
  const storage::Identity& identity = engine.identity();
  header.set_cluster_id(identity.cluster_id != 0 ? identity.cluster_id : identity.node_id);
  header.set_member_id(identity.node_id);
  header.set_revision(revision);
  header.set_raft_term(kSteadyTerm);
  // Fields may come one after the other.
  SendAsItIs(first.SerializeAsString().append(rest));
}

void Call::SendAsItIs(std::string_view message) {
  if (is_finished_) return;
  if (is_grpc_) {
    Append(GrpcFrameOf(message.size()));
    Append(message);
  } else {
    const std::string json = ToJson(method_->response(), message);
    if (json.empty()) return Finish({Code::kUnknown, "the answer can't be written as JSON"});
    if (method_->has_responses) Append(R"({"result":)");
    Append(json);
    if (method_->has_responses) Append("}\n");
  }
  // Answers that come unasked can't be slowed by refusing requests.
  if (user_ != nullptr && user_->share() != nullptr && !lasts()) {
    user_->share()->Take(core().clock().MonotonicNs(), 0, message.size());
  }
  NoteBytes();
  // A single answer leaves with the call's end.
  has_streamed_ = method_->has_responses;
  if (has_streamed_) connection_->Wake(this);
}

void Call::AnswerPage(int status, std::string_view content_type, std::string_view body) {
  http_status_ = status;
  content_type_ = content_type;
  Append(body);
  Finish();
}

void Call::Finish(Error error) {
  if (std::exchange(is_finished_, true)) return;
  if (error && has_written) error = kInDoubt;
  // A client gives its watches up for good at this error, so it is for those who have asked for it.
  if (error == kNoLeader && !needs_leader_ && method_->has_responses) error = kLeaderChanged;
  code_ = error.code;
  error_text_ = error.text;
  if (error && !is_grpc_) {
    if (!has_streamed_) http_status_ = HttpStatusOf(error.code);
    Append(ErrorAsJson(error, /*in_stream=*/has_streamed_));
  }
  requests_.clear();
  request_bytes_ = 0;
  NoteBytes();
  connection_->Wake(this);
}

void Call::Append(std::string_view bytes) {
  if (sent_ > 0 && sent_ >= output_.size() / 2) output_.erase(0, std::exchange(sent_, 0));
  if (output_.empty() && output_.capacity() > kKeptOutputBytes) std::string().swap(output_);
  output_.append(bytes);
}

std::string_view Call::TakeOutput(size_t most) {
  const std::string_view bytes = unsent().substr(0, most);
  sent_ += bytes.size();
  NoteBytes();
  return bytes;
}

void Call::NoteBytes() {
  const size_t input = input_.bytes() + request_bytes_;
  const size_t output = unsent_bytes();
  if (is_finished_ && output <= kKeptOutputBytes) LeaveRoom();
  connection_->NoteBytes(input - std::exchange(noted_input_, input),
                         output - std::exchange(noted_output_, output));
}

}  // namespace holdfast::etcd
