#include "request/peer_request.h"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/fields.h"
#include "data/store/record.h"
#include "request/errors.h"
#include "request/script_reads.h"
#include "request/txn_message.h"

namespace holdfast::engine {
namespace {

constexpr uint8_t kVersion = 1;
// In place of the version.
constexpr char kSeries = 2;
constexpr char kWithLosses = 3;
constexpr char kWithOrigin = 4;
// In front of those.
constexpr char kNoEvict = 5;
constexpr char kFromValkey = 6;
constexpr char kFromGlide = 7;
constexpr char kBundle = 8;
// Flags of a request.
constexpr uint8_t kNoTouch = 1;
constexpr uint8_t kResp3 = 2;
constexpr uint8_t kHasFunctions = 4;
constexpr uint8_t kHasAuthor = 8;
constexpr uint8_t kHasUser = 16;
constexpr uint8_t kAsksReads = 32;
constexpr uint8_t kMayBeServed = 64;
constexpr uint8_t kHasOnce = 128;
// Beside the type.
constexpr uint8_t kHasWaited = 128;
constexpr uint8_t kHasOnceLimit = 64;
constexpr uint8_t kAllowedAll = 32;
constexpr uint8_t kHasTerm = 16;
// Flags of a reply.
constexpr uint8_t kExecuted = 1;
constexpr uint8_t kRefused = 2;
constexpr uint8_t kReadNothing = 4;
constexpr uint8_t kAsksAck = 8;
constexpr uint8_t kIdle = 16;
constexpr uint8_t kHasReads = 32;
constexpr uint8_t kWide = 64;

// Of the elements that a count announces, before they are there.
constexpr size_t kMostReserved = 1024;

Status Bad(std::string_view what) {
  return Status::Corruption("forwarded " + std::string(what) + ": malformed");
}

Status ReadVersion(ByteReader* reader, std::string_view what) {
  uint8_t version;
  if (!reader->ReadByte(&version)) return Bad(what);
  if (version == kVersion) return Status::Ok();
  return Status::Unsupported("forwarded " + std::string(what) + ": format version " +
                             std::to_string(version));
}

constexpr size_t kMostSenderBytes = 4 + sizeof(uint64_t) + 3 * kMostVarintBytes;

// Returns the end. REQUIRES: there is room for kMostSenderBytes.
char* PutVersionAndSender(char* at, const PeerRequest& request) {
  if (request.is_bundle) *at++ = kBundle;
  if (request.no_evict) *at++ = kNoEvict;
  if (request.library != LibraryKind::kOther)
    *at++ = request.library == LibraryKind::kGlide ? kFromGlide : kFromValkey;
  const bool is_plain = request.losses == 0 && request.origin == 0;
  *at++ = is_plain ? char{kVersion} : request.origin == 0 ? kWithLosses : kWithOrigin;
  if (is_plain) return at;
  at = PutVarint(at, request.losses);
  if (request.origin == 0) return at;
  std::memcpy(at, &request.origin, sizeof request.origin);
  at += sizeof request.origin;
  at = PutVarint(at, request.unanswered * 2u + (request.asks_notes ? 1 : 0));
  return request.unanswered > 0 ? PutVarint(at, request.to_earlier) : at;
}

// Appends the fields up to the user's name at once, which is quicker than one by one.
void AppendHead(std::string* out, const PeerRequest& request) {
  const bool has_functions = request.functions_revision != 0;
  const bool has_author = request.author.client != 0;
  char head[kMostSenderBytes + 2 + 7 * kMostVarintBytes];
  char* at = PutVersionAndSender(head, request);
  at = PutVarint(at, request.id);
  at = PutVarint(at, request.partition);
  at = PutVarint(at, request.epoch);
  *at++ = static_cast<char>(
      static_cast<uint8_t>(request.type) | (request.has_waited ? kHasWaited : 0) |
      (request.once_limit ? kHasOnceLimit : 0) | (request.acl_allowed_all ? kAllowedAll : 0) |
      (request.term != 0 ? kHasTerm : 0));
  *at++ = static_cast<char>(
      (request.no_touch ? kNoTouch : 0) | (request.protocol == 3 ? kResp3 : 0) |
      (has_functions ? kHasFunctions : 0) | (has_author ? kHasAuthor : 0) |
      (request.acl_user.empty() ? 0 : kHasUser) | (request.asks_reads ? kAsksReads : 0) |
      (request.in_doubt ? kMayBeServed : 0) | (request.once ? kHasOnce : 0));
  if (request.term != 0) at = PutVarint(at, request.term);
  if (has_functions) at = PutVarint(at, request.functions_revision);
  if (has_author) at = PutVarint(PutVarint(at, request.author.node), request.author.client);
  AppendUpTo(out, head, at);
}

bool ReadOrigin(ByteReader* reader, PeerRequest* request) {
  uint64_t unanswered_and_asks;
  if (!reader->ReadFixed64(&request->origin) || request->origin == 0 ||
      !reader->ReadVarint(&unanswered_and_asks) || unanswered_and_asks / 2 > UINT16_MAX) {
    return false;
  }
  request->asks_notes = unanswered_and_asks % 2 == 1;
  request->unanswered = static_cast<uint16_t>(unanswered_and_asks / 2);
  request->to_earlier = 0;
  if (request->unanswered == 0) return true;
  uint64_t to_earlier;
  if (!reader->ReadVarint(&to_earlier) || to_earlier == 0 || to_earlier > UINT32_MAX) return false;
  request->to_earlier = static_cast<uint32_t>(to_earlier);
  return true;
}

// Skips the next byte if it is this one.
bool TakeMarker(ByteReader* reader, char marker) {
  if (!reader->rest().starts_with(marker)) return false;
  *reader = ByteReader(reader->rest().substr(1));
  return true;
}

LibraryKind TakeLibrary(ByteReader* reader) {
  if (TakeMarker(reader, kFromValkey)) return LibraryKind::kValkey;
  return TakeMarker(reader, kFromGlide) ? LibraryKind::kGlide : LibraryKind::kOther;
}

Status ReadVersionAndSender(ByteReader* reader, PeerRequest* request) {
  request->losses = 0;
  request->origin = 0;
  request->is_bundle = TakeMarker(reader, kBundle);
  request->no_evict = TakeMarker(reader, kNoEvict);
  request->library = TakeLibrary(reader);
  const bool has_origin = reader->rest().starts_with(kWithOrigin);
  if (!has_origin && !reader->rest().starts_with(kWithLosses))
    return ReadVersion(reader, "request");
  uint8_t version;
  if (!reader->ReadByte(&version) || !reader->ReadVarint(&request->losses)) return Bad("request");
  const bool is_whole = has_origin ? ReadOrigin(reader, request) : request->losses != 0;
  return is_whole ? Status::Ok() : Bad("request");
}

bool ReadDatabase(ByteReader* reader, uint32_t* db) {
  uint64_t value;
  if (!reader->ReadVarint(&value) || value >= data::kLogicalDatabases) return false;
  *db = static_cast<uint32_t>(value);
  return true;
}

bool ReadPartition(ByteReader* reader, uint32_t* partition) {
  uint64_t value;
  if (!reader->ReadVarint(&value) || value > UINT32_MAX) return false;
  *partition = static_cast<uint32_t>(value);
  return true;
}

// Reads a count of things that take at least `least` bytes each; false if they can't be there.
bool ReadCount(ByteReader* reader, size_t least, size_t* count) {
  uint64_t value;
  if (!reader->ReadVarint(&value) || value > reader->rest().size() / least) return false;
  *count = static_cast<size_t>(value);
  return true;
}

// Most of these texts are empty, for which assign would be a call of the library.
void Assign(std::string* text, std::string_view bytes) {
  text->clear();
  if (!bytes.empty()) text->append(bytes);
}

bool ReadName(ByteReader* reader, std::string* name) {
  std::string_view bytes;
  if (!reader->ReadLengthPrefixed(&bytes) || bytes.size() > kMaxPeerNameBytes) return false;
  Assign(name, bytes);
  return true;
}

// Reads a number that is there, and not 0, if `flag` is among the flags. Otherwise it is 0.
bool ReadOptional(ByteReader* reader, uint8_t flags, uint8_t flag, uint64_t* number) {
  *number = 0;
  return (flags & flag) == 0 || (reader->ReadVarint(number) && *number != 0);
}

bool ReadUser(ByteReader* reader, uint8_t flags, PeerRequest* request) {
  request->acl_user.clear();
  request->acl_revision = 0;
  if ((flags & kHasUser) == 0) return true;
  std::string_view name;
  if (!reader->ReadLengthPrefixed(&name) || name.empty()) return false;
  request->acl_user = name;
  return reader->ReadVarint(&request->acl_revision);
}

bool ReadOnce(ByteReader* reader, uint8_t flags, PeerRequest* request) {
  request->once.reset();
  if ((flags & kHasOnce) == 0) return true;
  Once once;
  std::string_view name;
  uint64_t keep_ms;
  if (!reader->ReadBytes(once.name.size(), &name) || !reader->ReadFixed64(&once.digest) ||
      !reader->ReadVarint(&keep_ms) || keep_ms == 0 ||
      keep_ms > static_cast<uint64_t>(kMaxKeepOnceMs)) {
    return false;
  }
  name.copy(once.name.data(), once.name.size());
  once.keep_ms = static_cast<int64_t>(keep_ms);
  request->once = once;
  return true;
}

bool ReadOnceLimit(ByteReader* reader, uint8_t type, PeerRequest* request) {
  request->once_limit.reset();
  if ((type & kHasOnceLimit) == 0) return true;
  PeerRequest::OnceLimit& limit = request->once_limit.emplace(PeerRequest::OnceLimit());
  return reader->ReadVarint(&limit.left_ms) && reader->ReadVarint(&limit.wall_ms) &&
         limit.left_ms <= static_cast<uint64_t>(kMaxKeepOnceMs) && limit.wall_ms <= INT64_MAX / 2;
}

bool ReadCommands(ByteReader* reader, std::vector<PeerCommand>* commands) {
  size_t count;
  if (!ReadCount(reader, 3, &count)) return false;
  commands->clear();
  commands->reserve(std::min(count, kMostReserved));
  absl::InlinedVector<std::string_view, 8> args;
  for (size_t i = 0; i < count; ++i) {
    PeerCommand command;
    size_t argc;
    if (!ReadDatabase(reader, &command.db) || !ReadCount(reader, 1, &argc) || argc == 0) {
      return false;
    }
    args.resize(argc);
    for (std::string_view& arg : args) {
      if (!reader->ReadLengthPrefixed(&arg)) return false;
    }
    command.args = OwnedArgs(args);
    commands->push_back(std::move(command));
  }
  return true;
}

bool ReadWatched(ByteReader* reader, uint32_t partition, std::vector<WatchedKey>* watched) {
  size_t count;
  if (!ReadCount(reader, 3, &count)) return false;
  watched->clear();
  for (size_t i = 0; i < count; ++i) {
    WatchedKey key{};
    std::string_view name;
    if (!ReadDatabase(reader, &key.db) || !reader->ReadLengthPrefixed(&name) ||
        !reader->ReadVarint(&key.revision)) {
      return false;
    }
    key.key.assign(name);
    key.partition = partition;
    watched->push_back(std::move(key));
  }
  return true;
}

bool RunsCommands(const PeerRequest& request) {
  return request.type == PeerRequestType::kCommand ||
         request.type == PeerRequestType::kTransaction || request.IsMultiPartition();
}

// Null: they are malformed.
std::shared_ptr<ScriptReads> ReadScriptReads(ByteReader* reader) {
  auto reads = std::make_shared<ScriptReads>();
  size_t count;
  if (!ReadCount(reader, 1, &count)) return nullptr;
  for (std::string_view key; count > 0; --count) {
    if (!reader->ReadLengthPrefixed(&key)) return nullptr;
    if (!reads->keys.empty() && key <= *reads->keys.rbegin()) return nullptr;
    reads->Add(key);
  }
  return reads->is_complete ? reads : nullptr;
}

bool IsWholeBundle(const PeerRequest& request) {
  const auto has_key = [](const PeerCommand& one) { return one.args.args().size() >= 2; };
  return RunsCommands(request) && !request.IsCommand() && request.watched.empty() &&
         !request.once.has_value() && std::ranges::all_of(request.commands, has_key);
}

bool HasItsParts(const PeerRequest& request) {
  if (request.is_bundle && !IsWholeBundle(request)) return false;
  if (request.in_doubt && (!request.IsCommand() || !IsMark(request.author))) return false;
  if (request.once.has_value() ? !RunsCommands(request) : request.once_limit.has_value())
    return false;
  if (request.acl_allowed_all && request.acl_user.empty()) return false;
  if (request.moment.has_value() && (request.type != PeerRequestType::kCommand ||
                                     request.moment->pause_ms > MomentStep::kLongestPauseMs)) {
    return false;
  }
  if (request.origin != 0 &&
      (request.term == 0 || !(RunsCommands(request) || request.txn != nullptr)))
    return false;
  switch (request.type) {
    case PeerRequestType::kCommand:
    case PeerRequestType::kMultiPartitionCommand:
    case PeerRequestType::kHandover:
      return request.commands.size() == 1 && request.watched.empty();
    case PeerRequestType::kTransaction:
    case PeerRequestType::kMultiPartitionExec:
      return true;
    case PeerRequestType::kWatch:
    case PeerRequestType::kUnwatch:
      return request.commands.empty() && !request.watched.empty();
    case PeerRequestType::kDistributed:
      return request.commands.empty() && request.watched.empty() && request.txn != nullptr;
  }
  return false;
}

}  // namespace

void PeerRequest::SetOnceLimit(int64_t now_ms, absl::FunctionRef<int64_t()> wall_ms) {
  once_limit.reset();
  if (once.has_value() && once->provable_until_ms != 0) {
    const int64_t left_ms = std::max<int64_t>(0, once->provable_until_ms - now_ms);
    once_limit = {static_cast<uint64_t>(left_ms), static_cast<uint64_t>(wall_ms() + left_ms)};
  }
}

bool PeerRequest::ActsOnlyInLogs() const {
  // The others may change members, move leaders or talk to a Redis.
  const auto is_about_keys = [](const PeerCommand& one) {
    return one.command->route != Route::kMeta && one.command->route != Route::kPartition;
  };
  return txn != nullptr || (!commands.empty() && std::ranges::all_of(commands, is_about_keys));
}

bool PeerRequest::IsFor(uint32_t databases) const {
  const auto is_there = [databases](const PeerCommand& one) {
    return IsForDatabases(*one.command, one.db, databases);
  };
  return databases != 0 && !commands.empty() && std::ranges::all_of(commands, is_there);
}

bool PeerRequest::MayReach(uint32_t databases) const {
  const auto may_reach = [databases](const PeerCommand& one) {
    return RunsScript(*one.command) || !IsForDatabases(*one.command, one.db, ~databases);
  };
  return txn != nullptr || std::ranges::any_of(commands, may_reach);
}

size_t PeerRequest::MemoryBytes() const {
  size_t bytes = sizeof(PeerRequest) + address.size() + name.size();
  for (const PeerCommand& command : commands) {
    bytes += sizeof(PeerCommand) + command.args.MemoryBytes();
  }
  for (const WatchedKey& key : watched) bytes += sizeof(WatchedKey) + key.key.size();
  return txn == nullptr ? bytes : bytes + txn->MemoryBytes();
}

Caller PeerRequest::MakeCaller() const {
  Caller caller;
  caller.protocol = protocol;
  caller.no_touch = no_touch;
  caller.asks_reads = asks_reads;
  caller.is_bundle = is_bundle;
  caller.no_evict = no_evict;
  caller.library = library;
  caller.unconfirmed = is_confirmed;
  caller.waited_ms = waited_ms;
  caller.has_waited = has_waited;
  caller.functions_revision = functions_revision;
  caller.author = author;
  caller.acl_revision = acl_revision;
  caller.acl_user = acl_user;
  caller.acl_allowed_all = acl_allowed_all;
  caller.address = address;
  caller.name = name;
  caller.client = client;
  caller.link = link;
  caller.request_id = id;
  caller.client_core = client_core;
  if (once.has_value()) caller.once = &*once;
  if (moment.has_value()) caller.moment = &*moment;
  if (origin != 0) caller.attempt = attempt();
  const auto runs_script = [](const PeerCommand& one) { return RunsScript(*one.command); };
  if (origin == 0 && sender != nullptr && std::ranges::any_of(commands, runs_script)) {
    caller.sender = &sender;
    caller.losses = losses;
  }
  return caller;
}

void PeerRequest::SetCaller(const Caller& caller) {
  // Appending to a string takes half the instructions of assigning to it.
  CHECK(acl_user.empty() && address.empty() && name.empty());
  protocol = caller.protocol;
  no_touch = caller.no_touch;
  no_evict = caller.no_evict;
  library = caller.library;
  waited_ms = caller.waited_ms;
  has_waited = caller.has_waited;
  functions_revision = caller.functions_revision;
  author = caller.author;
  acl_revision = caller.acl_revision;
  acl_user.append(caller.acl_user);
  acl_allowed_all = caller.acl_allowed_all;
  address.append(caller.address);
  name.append(caller.name);
  client = caller.client;
  link = caller.link;
  client_core = caller.client_core;
  if (caller.once != nullptr) once = *caller.once;
  if (!caller.attempt.is_set()) return;
  origin = caller.attempt.origin;
  id = caller.attempt.number;
  term = caller.attempt.term;
  partition = caller.attempt.home;
  asks_notes = caller.attempt.asks;
  unanswered = caller.attempt.unanswered;
  to_earlier = static_cast<uint32_t>(caller.attempt.number - caller.attempt.earlier);
}

PeerReply PeerReply::Error(std::string_view text) {
  PeerReply reply;
  reply.error = text;
  return reply;
}

PeerReply PeerReply::Back(PeerOutcome outcome) {
  PeerReply reply;
  reply.outcome = outcome;
  return reply;
}

PeerReply PeerReply::GivenBack() {
  PeerReply reply = Error(kNotColocated);
  reply.refused = true;
  return reply;
}

bool PeerReply::IsGivenBack() const { return refused && error == kNotColocated; }

PeerReply PeerReply::Bytes(std::string bytes) {
  PeerReply reply;
  reply.replies.push_back(std::move(bytes));
  return reply;
}

size_t PeerReply::ReplyBytes() const {
  size_t bytes = 0;
  for (const std::string& one : replies) bytes += one.size();
  return bytes;
}

std::string PeerReply::TakeBytes() {
  if (!error.empty()) return "-" + error + "\r\n";
  if (replies.empty() || replies[0].empty()) return "-ERR the leading node sent no reply\r\n";
  return std::move(replies[0]);
}

// Flattened, since most fields take one byte, and a call for each would cost more than the byte.
[[gnu::flatten]] std::string EncodePeerRequest(const PeerRequest& request) {
  CHECK(HasItsParts(request));
  std::string out;
  out.reserve(request.MemoryBytes());
  AppendHead(&out, request);
  if (!request.acl_user.empty()) {
    AppendLengthPrefixed(&out, request.acl_user);
    AppendVarint(&out, request.acl_revision);
  }
  if (request.once.has_value()) {
    out.append(request.once->Name());
    AppendFixed64(&out, request.once->digest);
    AppendVarint(&out, static_cast<uint64_t>(request.once->keep_ms));
  }
  if (request.once_limit.has_value()) {
    AppendVarint(&out, request.once_limit->left_ms);
    AppendVarint(&out, request.once_limit->wall_ms);
  }
  AppendVarint(&out, static_cast<uint64_t>(request.waited_ms));
  AppendLengthPrefixed(&out, std::string_view(request.address).substr(0, kMaxPeerNameBytes));
  AppendLengthPrefixed(&out, std::string_view(request.name).substr(0, kMaxPeerNameBytes));
  AppendVarint(&out, request.commands.size());
  for (const PeerCommand& command : request.commands) {
    AppendVarint(&out, command.db);
    AppendVarint(&out, command.args.args().size());
    for (const std::string_view arg : command.args.args()) AppendLengthPrefixed(&out, arg);
  }
  AppendVarint(&out, request.watched.size());
  for (const WatchedKey& key : request.watched) {
    AppendVarint(&out, key.db);
    AppendLengthPrefixed(&out, key.key);
    AppendVarint(&out, key.revision);
  }
  if (request.type == PeerRequestType::kDistributed) AppendTxnMessage(&out, *request.txn);
  if (request.moment.has_value()) AppendFields(&out, *request.moment);
  return out;
}

Status DecodePeerRequest(std::string_view bytes, PeerRequest* request) {
  ByteReader reader(bytes);
  RETURN_IF_ERROR(ReadVersionAndSender(&reader, request));
  uint8_t type;
  uint8_t flags;
  uint64_t waited_ms;
  if (!reader.ReadVarint(&request->id) || !ReadPartition(&reader, &request->partition) ||
      !reader.ReadVarint(&request->epoch) || !reader.ReadByte(&type) || !reader.ReadByte(&flags) ||
      !ReadOptional(&reader, type, kHasTerm, &request->term) ||
      !ReadOptional(&reader, flags, kHasFunctions, &request->functions_revision) ||
      !ReadOptional(&reader, flags, kHasAuthor, &request->author.node) ||
      !ReadOptional(&reader, flags, kHasAuthor, &request->author.client) ||
      !ReadUser(&reader, flags, request) || !ReadOnce(&reader, flags, request) ||
      !ReadOnceLimit(&reader, type, request) || !reader.ReadVarint(&waited_ms) ||
      waited_ms > INT64_MAX || !ReadName(&reader, &request->address) ||
      !ReadName(&reader, &request->name) || !ReadCommands(&reader, &request->commands) ||
      !ReadWatched(&reader, request->partition, &request->watched)) {
    return Bad("request");
  }
  request->type =
      static_cast<PeerRequestType>(type & ~(kHasWaited | kHasOnceLimit | kAllowedAll | kHasTerm));
  request->acl_allowed_all = (type & kAllowedAll) != 0;
  request->has_waited = (type & kHasWaited) != 0;
  if (request->type == PeerRequestType::kDistributed) {
    auto txn = std::make_shared<TxnMessage>();
    if (!ReadTxnMessage(&reader, txn.get())) return Bad("request");
    request->txn = std::move(txn);
  }
  request->moment.reset();
  if (!reader.empty() && !ReadFields(&reader, &request->moment.emplace())) return Bad("request");
  if (!reader.empty()) return Bad("request");
  request->no_touch = (flags & kNoTouch) != 0;
  request->asks_reads = (flags & kAsksReads) != 0;
  request->in_doubt = (flags & kMayBeServed) != 0;
  request->protocol = (flags & kResp3) != 0 ? 3 : 2;
  request->waited_ms = static_cast<int64_t>(waited_ms);
  return HasItsParts(*request) ? Status::Ok() : Bad("request");
}

void AppendToSeries(std::string* series, const PeerRequest& request) {
  if (series->empty()) series->push_back(kSeries);
  AppendLengthPrefixed(series, EncodePeerRequest(request));
}

bool IsSeries(std::string_view bytes) { return bytes.starts_with(kSeries); }

Status DecodeSeries(std::string_view bytes, std::vector<PeerRequest>* requests) {
  ByteReader reader(bytes.substr(1));
  do {
    std::string_view one;
    if (!reader.ReadLengthPrefixed(&one)) return Bad("series");
    PeerRequest& request = requests->emplace_back();
    RETURN_IF_ERROR(DecodePeerRequest(one, &request));
    const bool is_apart = request.origin == 0 && request.partition != requests->front().partition;
    if (!RunsCommands(request) || request.is_bundle || is_apart) return Bad("series");
  } while (!reader.empty());
  return Status::Ok();
}

[[gnu::flatten]] std::string EncodePeerReply(const PeerReply& reply) {
  std::string out;
  size_t bytes = 64 + reply.error.size() + 10 * reply.revisions.size();
  for (const std::string& one : reply.replies) bytes += one.size() + 10;
  out.reserve(bytes);
  const bool has_reads = reply.reads != nullptr && reply.reads->is_complete;
  char head[3 + 2 * kMostVarintBytes];
  head[0] = static_cast<char>(kVersion);
  char* at = PutVarint(head + 1, reply.id);
  *at++ = static_cast<char>(reply.outcome);
  *at++ = static_cast<char>((reply.executed ? kExecuted : 0) | (reply.refused ? kRefused : 0) |
                            (reply.read_nothing ? kReadNothing : 0) | (has_reads ? kHasReads : 0) |
                            (reply.asks_ack ? kAsksAck : 0) | (reply.is_idle ? kIdle : 0) |
                            (reply.is_wide ? kWide : 0));
  AppendUpTo(&out, head, PutVarint(at, reply.error.size()));
  if (!reply.error.empty()) out.append(reply.error);
  AppendVarint(&out, reply.replies.size());
  for (const std::string& one : reply.replies) AppendLengthPrefixed(&out, one);
  AppendVarint(&out, reply.revisions.size());
  for (const uint64_t revision : reply.revisions) AppendVarint(&out, revision);
  if (!has_reads) return out;
  AppendVarint(&out, reply.reads->keys.size());
  for (const std::string& key : reply.reads->keys) AppendLengthPrefixed(&out, key);
  return out;
}

Status DecodePeerReply(std::string_view bytes, PeerReply* reply) {
  ByteReader reader(bytes);
  RETURN_IF_ERROR(ReadVersion(&reader, "reply"));
  uint8_t outcome;
  uint8_t flags;
  std::string_view view;
  size_t count;
  if (!reader.ReadVarint(&reply->id) || !reader.ReadByte(&outcome) || outcome < 1 || outcome > 4 ||
      !reader.ReadByte(&flags) ||
      (flags & ~(kExecuted | kRefused | kReadNothing | kAsksAck | kIdle | kHasReads | kWide)) !=
          0 ||
      !reader.ReadLengthPrefixed(&view) || !ReadCount(&reader, 1, &count)) {
    return Bad("reply");
  }
  reply->outcome = static_cast<PeerOutcome>(outcome);
  reply->executed = (flags & kExecuted) != 0;
  reply->refused = (flags & kRefused) != 0;
  reply->read_nothing = (flags & kReadNothing) != 0;
  reply->asks_ack = (flags & kAsksAck) != 0;
  reply->is_idle = (flags & kIdle) != 0;
  reply->is_wide = (flags & kWide) != 0;
  Assign(&reply->error, view);
  reply->replies.clear();
  reply->replies.reserve(std::min(count, kMostReserved));
  for (size_t i = 0; i < count; ++i) {
    if (!reader.ReadLengthPrefixed(&view)) return Bad("reply");
    reply->replies.emplace_back(view);
  }
  if (!ReadCount(&reader, 1, &count)) return Bad("reply");
  reply->revisions.resize(count);
  for (uint64_t& revision : reply->revisions) {
    if (!reader.ReadVarint(&revision)) return Bad("reply");
  }
  reply->reads = nullptr;
  if ((flags & kHasReads) != 0) {
    reply->reads = ReadScriptReads(&reader);
    if (reply->reads == nullptr) return Bad("reply");
  }
  return reader.empty() ? Status::Ok() : Bad("reply");
}

std::string EncodePeerCancel(const PeerCancel& cancel) {
  std::string out;
  out.push_back(static_cast<char>(kVersion));
  AppendVarint(&out, cancel.id);
  AppendVarint(&out, cancel.partition);
  out.push_back(static_cast<char>(cancel.mode));
  return out;
}

Status DecodePeerCancel(std::string_view bytes, PeerCancel* cancel) {
  ByteReader reader(bytes);
  RETURN_IF_ERROR(ReadVersion(&reader, "cancel"));
  uint8_t mode;
  if (!reader.ReadVarint(&cancel->id) || !ReadPartition(&reader, &cancel->partition) ||
      !reader.ReadByte(&mode) || mode < 1 || mode > 4 || !reader.empty()) {
    return Bad("cancel");
  }
  cancel->mode = static_cast<PeerCancelMode>(mode);
  return Status::Ok();
}

std::string EncodePeerNotice(const PeerNotice& notice) {
  std::string out;
  out.push_back(static_cast<char>(kVersion));
  out.push_back(static_cast<char>(notice.type));
  if (notice.type == PeerNotice::Type::kRecall) {
    AppendFields(&out, notice.recall);
  } else if (notice.type == PeerNotice::Type::kNotes) {
    AppendFields(&out, notice.notes);
  } else {
    AppendVarint(&out, notice.id);
    AppendVarint(&out, notice.losses);
  }
  return out;
}

Status DecodePeerNotice(std::string_view bytes, PeerNotice* notice) {
  ByteReader reader(bytes);
  RETURN_IF_ERROR(ReadVersion(&reader, "notice"));
  uint8_t type;
  if (!reader.ReadByte(&type) || type < 1 || type > 5) return Bad("notice");
  notice->type = static_cast<PeerNotice::Type>(type);
  bool is_read;
  if (notice->type == PeerNotice::Type::kRecall) {
    is_read = ReadFields(&reader, &notice->recall);
  } else if (notice->type == PeerNotice::Type::kNotes) {
    is_read = ReadFields(&reader, &notice->notes);
  } else {
    is_read = reader.ReadVarint(&notice->id) && reader.ReadVarint(&notice->losses);
  }
  return is_read && reader.empty() ? Status::Ok() : Bad("notice");
}

}  // namespace holdfast::engine
