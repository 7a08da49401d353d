#include "redis/source_follower.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "base/numbers.h"
#include "config/audit.h"
#include "net/address.h"
#include "partition/partition.h"
#include "redis/give_back.h"
#include "redis/index_requests.h"
#include "redis/source_changes.h"
#include "resp/request_writer.h"

namespace holdfast::redis {
namespace {

using State = data::SourceRecord::State;

constexpr uint64_t kTickMs = 100;
constexpr int64_t kReconnectMs = 1000;
// After a fault that a new snapshot may not mend: it doubles each time.
constexpr int64_t kFirstPauseMs = 10'000;
constexpr int64_t kLongestPauseMs = 600'000;
// As Redis's repl-timeout. It sends a PING every ten seconds.
constexpr int64_t kSilenceMs = 60'000;
constexpr int64_t kAckMs = 1000;
// Bytes of one request, and of all that the partition hasn't committed yet.
constexpr size_t kRequestBytes = size_t{256} << 10;
constexpr size_t kMostUnderWay = size_t{4} << 20;

// What a line of INFO says; `name` with the line end in front and the colon behind.
std::string_view ValueOf(std::string_view info, std::string_view name) {
  const size_t at = info.find(name);
  if (at == std::string_view::npos) return {};
  const std::string_view rest = info.substr(at + name.size());
  return rest.substr(0, rest.find('\r'));
}

// "host:port" of the master that a replica names in INFO.
std::string MasterOf(std::string_view info) {
  return net::JoinAddress(ValueOf(info, "\nmaster_host:"), ValueOf(info, "\nmaster_port:"));
}

}  // namespace

ServerLogin LoginAt(const engine::Core& core, const std::string& host, uint16_t port) {
  const engine::Config& config = core.config();
  return {net::JoinAddress(host, port), config.masteruser, config.masterauth};
}

std::unique_ptr<net::TlsStream> EncryptionFor(const engine::Core& core, const net::TlsSlot& tls,
                                              const std::string& host) {
  if (!core.config().tls_replication) return nullptr;
  return tls.Get()->DialNamed(host);
}

SourceFollower::SourceFollower(engine::Engine* engine, const net::TlsSlot* tls)
    : engine_(engine),
      tls_(tls),
      core_(&engine->core(0)),
      command_(engine->commands().FindSubcommand(*engine->commands().Find("cluster"), "source")),
      self_(std::make_unique<engine::InternalClient>(core_)),
      timer_(&core_->loop()) {
  CHECK(command_ != nullptr);
  timer_.Start(kTickMs, kTickMs, [this] { Tick(); });
}

SourceFollower::~SourceFollower() = default;

void SourceFollower::Stop() {
  stopped_ = true;
  timer_.Stop();
  CloseLink();
  old_link_.reset();
  query_.reset();
  index_query_.reset();
}

ServerLogin SourceFollower::Login() const { return LoginAt(*core_, record_.host, record_.port); }

std::unique_ptr<net::TlsStream> SourceFollower::Encryption() const {
  return EncryptionFor(*core_, *tls_, record_.host);
}

void SourceFollower::Tick() {
  old_link_.reset();
  const std::string_view record = first().keyspace().source();
  if (record.empty() || !first().ready()) {
    CloseLink();
    query_.reset();
    pause_ms_ = next_attempt_ms_ = 0;
    has_taken_over_ = is_master_ = needs_copy_ = false;
    return;
  }
  const uint64_t known_link = record_.link;
  CHECK_MSG(record_.Decode(record), "a damaged record of the Redis that is followed");
  // REPLICAOF was sent again: whoever did so may have mended what was wrong.
  if (link_ == nullptr && record_.link != known_link) pause_ms_ = next_attempt_ms_ = 0;
  if (record_.state == State::kHandedOver) {
    CloseLink();
    AskWhoLeads();
    return;
  }
  if (record_.state != State::kGivingBack) has_taken_over_ = is_master_ = false;
  if (record_.state == State::kGivingBack && record_.history.empty()) return MindGiveBack();
  const int64_t now_ms = core_->clock().MonotonicMs();
  if (link_ == nullptr) {
    if (now_ms >= next_attempt_ms_) is_master_ ? AskWhetherItHasAll() : Connect();
    return;
  }
  // REPLICAOF has named another one.
  if ((number_ != 0 && number_ != record_.link) || Login().address != link_address_) {
    CloseLink();
    next_attempt_ms_ = 0;
    return;
  }
  if (!waits_ && under_way_ == 0 && link_->SilentMs() > kSilenceMs) {
    return Drop(Login().address + " has been silent for a minute", kReconnectMs);
  }
  // Not before the snapshot comes: the Redis begins it when nothing has been heard for some
  // seconds.
  if (follows_) {
    if (now_ms - told_ms_ >= kAckMs || told_ != committed_) Acknowledge();
  } else if (number_ != 0 && now_ms - told_ms_ >= kAckMs) {
    told_ms_ = now_ms;
    link_->SayAlive();
  }
  Pump();
}

void SourceFollower::Connect() {
  SourceLink::Options options;
  options.login = Login();
  link_address_ = options.login.address;
  options.tls = Encryption();
  const engine::Config& config = core_->config();
  options.own_port = static_cast<uint16_t>(config.port != 0 ? config.port : config.tls_port);
  if (!config.client_announce.empty()) {
    const Result<net::HostPort> own = net::SplitAddress(config.client_announce);
    CHECK(own.ok());
    options.own_host = own.value().host;
    options.own_port = own.value().port;
  }
  if ((record_.state == State::kFollowing && !needs_copy_) || record_.state == State::kGivingBack) {
    options.history = record_.history;
    options.offset = record_.offset;
    options.hands_over = record_.state == State::kGivingBack && !has_taken_over_;
  }
  asked_ = record_.offset;
  ++attempt_;
  number_ = 0;
  follows_ = waits_ = false;
  under_way_ = 0;
  scanned_ = whole_ = 0;
  in_transaction_ = is_asked_ = false;
  parser_ = std::make_unique<resp::RequestParser>();
  told_ms_ = core_->clock().MonotonicMs();
  link_ = std::make_unique<SourceLink>(&core_->loop(), std::move(options), this);
}

void SourceFollower::CloseLink() {
  if (link_ == nullptr) return;
  link_->End();
  // It may be what called.
  old_link_ = std::move(link_);
  ++attempt_;
  number_ = 0;
  follows_ = false;
}

void SourceFollower::Drop(const std::string& why, int64_t pause_ms) {
  const bool was_connected = number_ != 0;
  CloseLink();
  next_attempt_ms_ = core_->clock().MonotonicMs() + pause_ms;
  if (stopped_ || !first().ready()) return;
  if (!was_connected && record_.fault == why) return;
  LogWarning("replicaof: {}", engine::LoggedUserData(why));
  record_.fault = why;
  self_->CallOn(engine_->map().first().id, *command_,
                {"CLUSTER", "SOURCE", "DOWN", std::to_string(record_.link), why},
                [](const resp::Reply&) {});
}

void SourceFollower::DropForLong(const std::string& fault) {
  pause_ms_ = std::clamp(2 * pause_ms_, kFirstPauseMs, kLongestPauseMs);
  Drop(Login().address + " can't be followed: " + fault, pause_ms_);
}

void SourceFollower::MindGiveBack() {
  if (core_->clock().WallMs() - record_.heard_ms < kGiveSilenceMs) return;
  CallOff("the node that " + Login().address + " follows is silent");
}

void SourceFollower::CallOff(const std::string& why) {
  self_->CallOn(
      engine_->map().first().id, *command_,
      {"CLUSTER", "SOURCE", "KEEP", std::to_string(record_.link), std::string(record_.history)},
      [why](const resp::Reply& reply) {
        // Else it is tried again, or somebody has ended it meanwhile.
        if (!reply.is_error()) LogWarning("failover: clients may write here again: {}", why);
      });
}

void SourceFollower::OnRefused(const std::string& why, bool is_master) {
  CloseLink();
  is_master_ = is_master;
  if (!is_master) CallOff(why);
}

void SourceFollower::AskWhetherItHasAll() {
  if (query_ != nullptr) return;
  query_ = ServerClient::Query(
      &core_->loop(), Login(), Encryption(), {std::vector<std::string>{"INFO", "replication"}},
      [this](Result<std::vector<resp::Reply>> replies) {
        // Not here, since it is what calls.
        core_->RunAfter(0, [this] { query_.reset(); });
        is_master_ = false;
        if (!replies.ok()) return Drop(replies.status().message(), kReconnectMs);
        has_taken_over_ = HasAll(replies.value()[0].string);
        if (has_taken_over_) return;
        Drop(Login().address +
                 " is a master, but not with the data of this server: it was restarted. REPLICAOF "
                 "NO ONE lets clients write here again; make sure that it takes no writes then",
             kReconnectMs);
      });
}

bool SourceFollower::HasAll(std::string_view info) const {
  uint64_t next_byte;  // of its former master's stream
  return ValueOf(info, "\nmaster_replid2:") == record_.history &&
         ParseUint64(ValueOf(info, "\nsecond_repl_offset:"), &next_byte) &&
         next_byte > record_.offset;
}

void SourceFollower::OnLost(const Status& why) { Drop(why.message(), kReconnectMs); }

void SourceFollower::Ask(std::vector<std::string> words, Done done) {
  size_t bytes = 0;
  for (const std::string& word : words) bytes += word.size();
  under_way_ += bytes;
  words.insert(words.begin(), {"CLUSTER", "SOURCE"});
  self_->CallOn(
      engine_->map().first().id, *command_, std::move(words),
      [this, bytes, attempt = attempt_, done = std::move(done)](const resp::Reply& reply) mutable {
        if (attempt != attempt_ || link_ == nullptr) return;
        under_way_ -= bytes;
        if (!reply.is_error()) {
          done(reply);
          return;
        }
        if (!reply.string.starts_with(kFault)) return Drop(reply.string, kReconnectMs);
        needs_copy_ = true;
        DropForLong(reply.string.substr(kFault.size()));
      });
}

void SourceFollower::BeginLink(std::vector<std::string> words) {
  waits_ = true;
  link_->Pause(true);
  Ask(std::move(words), [this](const resp::Reply& reply) {
    number_ = static_cast<uint64_t>(reply.integer);
    record_.link = number_;
    waits_ = false;
    follows_ = part_ == Part::kStream;
    // The Redis's libraries are in its snapshot.
    follows_ ? Pump() : ChangeLibraries({"FUNCTION", "FLUSH"});
  });
}

void SourceFollower::OnCopy(const std::string& history, uint64_t offset, uint64_t bytes) {
  LogNotice("replicaof: copies the data of {}", Login().address);
  if (history.starts_with(kHoldfastHistory)) LogWarning("replicaof: {}", kOnlyPlainKeys);
  part_ = Part::kSnapshot;
  needs_copy_ = false;
  snapshot_ = data::RdbReader();
  wanted_ = 0;
  batch_.clear();
  copied_bytes_ = copied_keys_ = 0;
  copy_began_ms_ = core_->clock().MonotonicMs();
  sent_ = committed_ = told_ = offset;
  BeginLink({"COPY", std::to_string(record_.link), history, std::to_string(offset),
             std::to_string(bytes)});
}

void SourceFollower::OnResume(const std::string& history) {
  LogNotice("replicaof: goes on with {}", Login().address);
  part_ = Part::kStream;
  // Not where the record is by now: requests of the last connection may have run meanwhile. Then
  // the first part of the stream is refused, and the next connection asks for what is missing.
  sent_ = committed_ = told_ = asked_;
  BeginLink({"RESUME", std::to_string(record_.link), history});
}

void SourceFollower::Pump() {
  if (link_ == nullptr || number_ == 0) return;
  if (!waits_ && under_way_ < kMostUnderWay && core_->Overloaded()) {
    link_->Pause(true);
    if (!std::exchange(comes_again_, true)) {
      core_->RunAfter(1, [this] {
        comes_again_ = false;
        Pump();
      });
    }
    return;
  }
  while (link_ != nullptr && !waits_ && under_way_ < kMostUnderWay) {
    const size_t had = link_->input().size();
    const Part part = part_;
    part_ == Part::kStream ? PumpStream() : PumpSnapshot();
    if (link_ == nullptr || (part_ == part && link_->input().size() == had)) break;
  }
  if (link_ != nullptr) link_->Pause(waits_ || under_way_ >= kMostUnderWay);
}

void SourceFollower::PumpSnapshot() {
  if (part_ == Part::kMark) {
    // One of the last keys may yet be refused.
    if (under_way_ > 0) return;
    const Result<bool> ended = link_->EndSnapshot();
    if (!ended.ok()) return Drop(ended.status().message(), kReconnectMs);
    if (!ended.value()) return;
    part_ = Part::kStream;
    Ask({"LOADED", std::to_string(number_), std::to_string(snapshot_.stream_database())},
        [this](const resp::Reply&) {
          LogNotice("replicaof: {} keys were copied in {:.1f} s", copied_keys_,
                    static_cast<double>(core_->clock().MonotonicMs() - copy_began_ms_) / 1000);
          pause_ms_ = 0;
          follows_ = true;
          Acknowledge();
        });
    return;
  }
  while (batch_.size() < kRequestBytes && part_ == Part::kSnapshot) {
    if (link_->input().size() < wanted_) break;
    size_t used = 0;
    const Result<data::RdbReader::Part> part = snapshot_.Next(link_->input(), &used);
    if (!part.ok()) {
      return Drop(Login().address + ": its snapshot can't be read: " + part.status().message(),
                  kFirstPauseMs);
    }
    const bool is_cut = part.value() == data::RdbReader::Part::kMore;
    wanted_ = is_cut ? snapshot_.wanted() : 0;
    if (is_cut) break;
    if (part.value() == data::RdbReader::Part::kKey) AddKey();
    const bool is_library = part.value() == data::RdbReader::Part::kLibrary;
    link_->Take(used);
    copied_bytes_ += used;
    if (is_library) return ChangeLibraries({"FUNCTION", "LOAD", "REPLACE", snapshot_.library()});
    if (part.value() == data::RdbReader::Part::kIndexes) {
      if (!snapshot_.indexes().HasIndexes()) return CopyIndexes();
      for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
        const data::IndexDefinitions& indexes = snapshot_.indexes().indexes[db];
        if (!indexes.empty()) AddIndexes(db, indexes);  // this server may lack the other databases
      }
    }
    if (part.value() == data::RdbReader::Part::kEnd) part_ = Part::kMark;
  }
  SendLoad();
}

void SourceFollower::AddKey() {
  const data::RdbReader& part = snapshot_;
  ++copied_keys_;
  if (part.database() != batch_db_ || batch_.empty()) {
    batch_db_ = part.database();
    resp::AppendRequest(&batch_, {"SELECT", std::to_string(batch_db_)});
  }
  resp::AppendRequest(&batch_, {"RESTORE", part.key(), std::to_string(part.expire_at_ms()),
                                part.Payload(), "ABSTTL", "REPLACE"});
}

void SourceFollower::AddIndexes(uint32_t db, const data::IndexDefinitions& indexes) {
  batch_db_ = db;
  resp::AppendRequest(&batch_, {"SELECT", std::to_string(db)});
  for (const auto& request : IndexRequests({}, indexes)) resp::AppendRequest(&batch_, request);
}

// They may be newer than the snapshot. The stream then repeats changes, which fail harmlessly.
void SourceFollower::CopyIndexes() {
  waits_ = true;
  AskSource({{"FT._LIST"}}, [this](const std::vector<resp::Reply>& list) {
    if (list[0].is_error()) LogWarning("replicaof: no indexes are copied: {}", list[0].string);
    std::vector<std::vector<std::string>> asked;
    for (const resp::Reply& name : list[0].elements) asked.push_back({"FT.INFO", name.string});
    AskSource(asked, [this, asked](const std::vector<resp::Reply>& infos) {
      data::IndexDefinitions all;
      for (size_t i = 0; i < infos.size(); ++i)
        all.push_back(DefinitionFromInfo(asked[i][1], infos[i]));
      AddIndexes(0, all);
      waits_ = false;
      SendLoad();
    });
  });
}

void SourceFollower::AskSource(const std::vector<std::vector<std::string>>& requests,
                               absl::AnyInvocable<void(const std::vector<resp::Reply>&)> then) {
  if (requests.empty()) return then({});
  auto take = [this, attempt = attempt_,
               then = std::move(then)](const Result<std::vector<resp::Reply>>& replies) mutable {
    if (attempt != attempt_ || link_ == nullptr) return;
    index_query_.reset();
    if (replies.ok()) return then(replies.value());
    LogWarning("replicaof: no indexes are copied: {}", replies.status().message());
    waits_ = false;
    Pump();
  };
  index_query_ = ServerClient::Query(
      &core_->loop(), Login(), Encryption(), requests,
      [this, take = std::move(take)](Result<std::vector<resp::Reply>> replies) mutable {
        // Not here, since the client is what calls.
        core_->RunAfter(0, std::bind_front(std::move(take), std::move(replies)));
      });
}

void SourceFollower::SendLoad() {
  if (batch_.empty()) return;
  Ask({"LOAD", std::to_string(number_), std::to_string(copied_bytes_), std::exchange(batch_, {})},
      [this](const resp::Reply&) { Pump(); });
}

void SourceFollower::PumpStream() {
  const std::string_view input = link_->input();
  resp::ParserLimits limits;
  limits.max_bulk_bytes = SIZE_MAX / 4;
  while (whole_ < kRequestBytes && scanned_ < input.size()) {
    const resp::ParseOutcome parsed = parser_->Next(input.substr(scanned_), limits);
    if (parsed == resp::ParseOutcome::kIncomplete) break;
    if (parsed == resp::ParseOutcome::kError) {
      return Drop(Login().address + ": its stream is damaged", kReconnectMs);
    }
    scanned_ += parser_->consumed();
    const auto words = parser_->args();
    if (!words.empty()) {
      if (EqualsIgnoreCase(words[0], "multi")) in_transaction_ = true;
      if (EqualsIgnoreCase(words[0], "exec")) in_transaction_ = false;
      is_asked_ |= words.size() > 1 && EqualsIgnoreCase(words[0], "replconf") &&
                   EqualsIgnoreCase(words[1], "getack");
      if (EqualsIgnoreCase(words[0], "function") && words.size() > 1) {
        std::vector<std::string> change(words.begin(), words.end());
        // The change before it must not come again, behind this one.
        if (whole_ > 0) SendTake(std::exchange(whole_, 0));
        ChangeLibraries(std::move(change));
      }
    }
    if (!in_transaction_) whole_ = scanned_;
    if (waits_) break;
  }
  // What changes libraries counts as taken when they are changed.
  if (whole_ > 0 && !waits_) SendTake(std::exchange(whole_, 0));
}

void SourceFollower::SendTake(size_t bytes) {
  std::string requests(link_->input().substr(0, bytes));
  link_->Take(bytes);
  scanned_ -= bytes;
  const uint64_t from = std::exchange(sent_, sent_ + bytes);
  Ask({"TAKE", std::to_string(number_), std::to_string(from), std::move(requests)},
      [this, until = sent_](const resp::Reply&) {
        committed_ = until;
        pause_ms_ = 0;
        if (is_asked_ && committed_ == sent_) Acknowledge();
        Pump();
      });
}

void SourceFollower::ChangeLibraries(std::vector<std::string> words) {
  // It may have been done already, when the connection broke behind it.
  if (EqualsIgnoreCase(words[1], "load") && words.size() == 3) {
    words.insert(words.begin() + 2, "REPLACE");
  } else if (EqualsIgnoreCase(words[1], "restore") &&
             (words.size() == 3 || EqualsIgnoreCase(words.back(), "append"))) {
    words.resize(3);
    words.emplace_back("REPLACE");
  }
  waits_ = true;
  auto changed = [this, attempt = attempt_](const resp::Reply& reply) {
    if (attempt != attempt_ || link_ == nullptr) return;
    waits_ = false;
    if (reply.is_error() && !reply.string.starts_with("ERR Library not found")) {
      const std::string why = "one of its libraries can't be loaded: " + reply.string;
      // Such as INDOUBT. It passes, and to go on with the stream costs the Redis little.
      if (follows_ && !reply.string.starts_with("ERR ")) return Drop(why, kReconnectMs);
      // As when a transaction that has moved a function to another library comes again.
      needs_copy_ = reply.string.ends_with(" already exists");
      return DropForLong(why);
    }
    Pump();
  };
  // The meta group knows no links. An empty part shows that this one still counts, and that no
  // other node has gone on meanwhile.
  const bool streams = part_ == Part::kStream;
  Ask({streams ? "TAKE" : "LOAD", std::to_string(number_),
       std::to_string(streams ? sent_ : copied_bytes_), ""},
      [this, words = std::move(words), changed](const resp::Reply&) {
        self_->Call(words, changed);
      });
}

void SourceFollower::Acknowledge() {
  told_ = committed_;
  told_ms_ = core_->clock().MonotonicMs();
  is_asked_ = false;
  link_->Acknowledge(told_);
}

void SourceFollower::AskWhoLeads() {
  const int64_t now_ms = core_->clock().MonotonicMs();
  if (query_ != nullptr || now_ms < next_query_ms_) return;
  query_ = ServerClient::Query(&core_->loop(), Login(), Encryption(),
                               {std::vector<std::string>{"INFO", "replication"}},
                               [this](Result<std::vector<resp::Reply>> replies) {
                                 TakeRole(replies);
                                 // Not here, since it is what calls.
                                 core_->RunAfter(0, [this] { query_.reset(); });
                               });
}

bool SourceFollower::IsSuccessor(std::string_view info) const {
  const std::string master = MasterOf(info);
  return (" " + record_.successor + " ").find(" " + master + " ") != std::string::npos;
}

void SourceFollower::TakeRole(const Result<std::vector<resp::Reply>>& replies) {
  const std::string info = replies.ok() ? replies.value()[0].string : std::string();
  const auto says = [&info](std::string_view line) { return info.find(line) != std::string::npos; };
  const bool is_over = says("master_failover_state:no-failover");
  const bool given_up = says("role:slave");
  std::string why;
  if (!replies.ok()) {
    why = "can't be asked whether it knows: " + replies.status().message() +
          ". If it will never come back, REPLICAOF NO ONE takes over";
  } else if (is_over && given_up && !IsSuccessor(info)) {
    // It died before it had the answer, and somebody has made another one the master.
    why =
        "follows " + MasterOf(info) +
        " now. REPLICAOF with that address follows it, too; REPLICAOF NO ONE takes over, which is "
        "right if that is this server by another address (client-announce)";
  }
  if (!why.empty() || !is_over || (!given_up && !says("role:master"))) {
    next_query_ms_ = core_->clock().MonotonicMs() + (why.empty() ? 0 : kReconnectMs);
    if (why.empty() || std::exchange(handover_fault_, why) == why) return;
    LogWarning("replicaof: {} has handed over, and {}. Writes are refused until then",
               Login().address, why);
    return;
  }
  handover_fault_.clear();
  LogNotice("replicaof: {} {}", Login().address,
            given_up ? "has handed over: clients may write here from now on"
                     : "didn't hand over after all, and is followed again");
  self_->CallOn(engine_->map().first().id, *command_,
                {"CLUSTER", "SOURCE", "SETTLED", given_up ? "1" : "0"}, [](const resp::Reply&) {});
}

}  // namespace holdfast::redis
