#include "redis/give_back.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/rng.h"
#include "data/source_record.h"
#include "partition/partition.h"
#include "rdb/plain_value.h"
#include "redis/source_follower.h"
#include "request/module.h"

namespace holdfast::redis {
namespace {

using State = data::SourceRecord::State;

constexpr uint64_t kLookMs = 5;
constexpr uint64_t kLongestMs = 86'400'000;

// Not 0, and small enough for an integer of the protocol.
uint64_t NewLink() { return Rng(RandomSeed()).Below(uint64_t{1} << 48) + 1; }

data::SourceRecord RecordOf(const engine::Partition& partition) {
  data::SourceRecord source;
  (void)source.Decode(partition.keyspace().source());
  return source;
}

// Whether nothing is written on this core any more, and the feeds were told of all that was. That
// it is committed isn't enough: they hear only of what this node's own disk has.
bool IsQuiet(engine::Core& core, uint64_t link) {
  return std::ranges::all_of(core.partitions(), [&core, link](const auto& partition) {
    if (partition->is_meta() || !core.engine().map().Serves(partition->id())) return true;
    // One that has just stepped down may still show a record that isn't applied.
    if (!partition->leadership().leads() && !partition->follows()) return false;
    const data::SourceRecord source = RecordOf(*partition);
    return source.state == State::kGivingBack && source.link == link &&
           partition->applied_index() >= partition->memory_end();
  });
}

struct CoreLook {
  bool is_quiet = false;
  bool has_receipts = false;
};

bool HasReceipts(engine::Core& core) {
  return std::ranges::any_of(core.partitions(), [&core](const auto& partition) {
    return !partition->is_meta() && core.engine().map().Serves(partition->id()) &&
           partition->keyspace().receipts()->table.size() > 0;
  });
}

// Why the replica must not take over; empty if it may.
std::string WhatWouldBreak(uint32_t losses, const std::vector<CoreLook>& cores) {
  if (std::ranges::any_of(cores, &CoreLook::has_receipts)) losses |= data::kLosesReceipts;
  if (losses == 0) return {};
  return "the replica gets only plain keys, so the switch would break what is in use here: " +
         data::NamesOfLosses(losses) +
         ". Add PLAIN to FAILOVER to give these up, or move to a Holdfast with holdfast --backup "
         "and --restore";
}

// A Redis acknowledges commands that it doesn't know, and skips their transactions.
const engine::Module* MissingModule(const ReplicaFeeds::Replica& replica, std::string_view info) {
  for (const engine::Module& one : engine::Modules()) {
    if (one.type != nullptr && replica.module_types.contains(one.type->type) &&
        info.find("module:name=" + std::string(one.name) + ",") == std::string_view::npos) {
      return &one;
    }
  }
  return nullptr;
}

}  // namespace

GiveBack::GiveBack(engine::Engine* engine, ReplicaFeeds* feeds, const net::TlsSlot* tls)
    : engine_(engine),
      tls_(tls),
      core_(&engine->core(0)),
      feeds_(feeds),
      self_(std::make_unique<engine::InternalClient>(core_)),
      timer_(&core_->loop()) {}

void GiveBack::Ask(std::vector<std::string> words,
                   absl::AnyInvocable<void(const resp::Reply&)> done) {
  const engine::CommandTable& table = engine_->commands();
  words.insert(words.begin(), {"CLUSTER", "SOURCE"});
  self_->CallOn(engine_->map().first().id, *table.FindSubcommand(*table.Find("cluster"), "source"),
                std::move(words), std::move(done));
}

void GiveBack::Begin(std::string host, uint16_t port, int64_t timeout_ms, bool plain, Done done) {
  if (plain || timer_.active() || !feeds_->Find(host, port).ok()) {
    return StopWrites(host, port, timeout_ms, plain, std::move(done));
  }
  engine_->Gather<CoreLook>(
      *core_, [](engine::Core& core) { return CoreLook{.has_receipts = HasReceipts(core)}; },
      [this, host = std::move(host), port, timeout_ms,
       done = std::move(done)](const std::vector<CoreLook>& cores) mutable {
        // The replica may have got more meanwhile, or be gone.
        const Result<ReplicaFeeds::Replica> replica = feeds_->Find(host, port);
        const std::string why = replica.ok() ? WhatWouldBreak(replica.value().losses, cores) : "";
        if (!why.empty()) return done("ERR " + why);
        StopWrites(host, port, timeout_ms, /*plain=*/false, std::move(done));
      });
}

void GiveBack::StopWrites(const std::string& host, uint16_t port, int64_t timeout_ms, bool plain,
                          Done done) {
  if (timer_.active()) return done("ERR FAILOVER already in progress.");
  const Result<ReplicaFeeds::Replica> replica = feeds_->Find(host, port);
  if (!replica.ok()) return done("ERR " + replica.status().message());
  host_ = replica.value().host;
  port_ = replica.value().port;
  plain_ = plain;
  has_libraries_ = false;
  const int64_t now_ms = core_->clock().MonotonicMs();
  timeout_ms = std::min<int64_t>(timeout_ms, INT64_MAX / 2);  // it is added to clocks
  ends_ms_ = timeout_ms == 0 ? 0 : now_ms + timeout_ms;
  sign_at_ms_ = now_ms + kGiveSignMs;
  link_ = NewLink();
  TryLogin(timeout_ms == 0 ? kLongestMs : static_cast<uint64_t>(timeout_ms));
  looking_ = true;
  timer_.Start(kLookMs, kLookMs, [this] { Look(); });
  Ask({"GIVE", std::to_string(link_), host_, std::to_string(port_)},
      [this, link = link_, done = std::move(done)](const resp::Reply& reply) mutable {
        if (link == link_) looking_ = false;
        if (reply.is_error()) {
          if (link == link_) timer_.Stop();
          return done(reply.string);
        }
        LogNotice("failover: writes are refused until {}:{} has taken over", host_, port_);
        done({});
      });
}

void GiveBack::Abort(Done done) {
  if (timer_.active()) {
    CallOff("it was aborted");
    return done({});
  }
  if (RecordOf(*core_->FindPartition(engine_->map().first().id)).state != State::kGivingBack) {
    return done("ERR No failover in progress.");
  }
  done(
      "ERR this node can't abort the failover: the Redis follows another one, or takes over "
      "already. REPLICAOF NO ONE ends it; make sure that the Redis takes no writes then");
}

void GiveBack::CallOff(std::string_view why) {
  timer_.Stop();
  Ask({"KEEP", std::to_string(link_), ""}, [why = std::string(why)](const resp::Reply& reply) {
    if (!reply.is_error()) return LogWarning("failover: clients may write here again: {}", why);
    // The follower does it when it has heard nothing for a while.
    LogWarning("failover: {}; this node can't end it: {}", why, reply.string);
  });
}

void GiveBack::SaySign() {
  Ask({"GIVING", std::to_string(link_)}, [this, link = link_](const resp::Reply& reply) {
    // Others are about a leader that is gone.
    if (!reply.string.starts_with("ERR ") || link != link_ || !timer_.active()) return;
    timer_.Stop();
    LogWarning("failover: it was ended by another node, or by REPLICAOF");
  });
}

void GiveBack::TryLogin(uint64_t patience_ms) {
  may_take_over_ = false;
  query_ = ServerClient::Query(
      &core_->loop(), LoginAt(*core_, host_, port_), EncryptionFor(*core_, *tls_, host_),
      {std::vector<std::string>{"INFO", "replication"},
       std::vector<std::string>{"INFO", "modules"}},
      [this, link = link_](const Result<std::vector<resp::Reply>>& replies) {
        // Not here, since it is what calls.
        core_->RunAfter(0, [this, link] {
          if (link == link_) query_.reset();
        });
        if (!timer_.active()) return;
        if (!replies.ok()) return CallOff(replies.status().message());
        const resp::Reply& info = replies.value()[0];
        if (info.is_error()) {
          return CallOff("the replica answers: " + info.string + " See masteruser and masterauth");
        }
        modules_ = replies.value()[1].string;
        may_take_over_ = info.string.find("master_failover_state:") != std::string::npos;
        if (!may_take_over_) CallOff("the replica is older than Redis 6.2, and can't take over");
      },
      patience_ms);
}

void GiveBack::Look() {
  if (looking_) return;
  const int64_t now_ms = core_->clock().MonotonicMs();
  if (!feeds_->Find(host_, port_).ok()) return CallOff("the replica is gone");
  if (ends_ms_ != 0 && now_ms >= ends_ms_) return CallOff("the replica hasn't kept up in time");
  if (now_ms >= sign_at_ms_) {
    sign_at_ms_ = now_ms + kGiveSignMs;
    SaySign();
  }
  looking_ = true;
  // What other cores have committed is here before their answers are.
  engine_->Gather<CoreLook>(
      *core_,
      [link = link_](engine::Core& core) {
        return CoreLook{IsQuiet(core, link), HasReceipts(core)};
      },
      [this, link = link_](const std::vector<CoreLook>& cores) {
        if (link != link_) return;
        looking_ = false;
        if (!timer_.active() || !may_take_over_) return;
        if (!std::ranges::all_of(cores, &CoreLook::is_quiet)) return;
        if (!has_libraries_) {
          return feeds_->PassLibraries([this, link] { has_libraries_ |= link == link_; });
        }
        const Result<ReplicaFeeds::Replica> replica = feeds_->Find(host_, port_);
        if (!replica.ok() || !feeds_->HasAll(replica.value().history)) return;
        if (const engine::Module* const missing = MissingModule(replica.value(), modules_)) {
          return CallOff("the replica lacks the module " + std::string(missing->name) +
                         ", and has skipped writes. Use a Redis that has it");
        }
        if (!plain_) {
          const std::string why = WhatWouldBreak(replica.value().losses, cores);
          if (!why.empty()) return CallOff(why);
        }
        timer_.Stop();
        Ask({"GIVEN", std::to_string(link), replica.value().history,
             std::to_string(replica.value().held)},
            [this, link](const resp::Reply& reply) {
              if (reply.is_error() && link == link_) CallOff(reply.string);
            });
      });
}

}  // namespace holdfast::redis
