// Expiry, leases and eviction: the deletions that no client asked for. All are effects.
#include <algorithm>

#include "base/check.h"
#include "partition/key_use.h"
#include "partition/latency_timer.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

// Keys that one Tick deletes at most, times active-expire-effort. The next Tick goes on.
constexpr size_t kMaxExpiredPerTick = 500;
// Keys that one write evicts at most before it gives up.
constexpr size_t kMaxEvictedPerWrite = 1000;
// Keys that are looked at for one that may be evicted, when those of maxmemory-samples may not:
// there may be thousands of locks for each of them.
constexpr int64_t kMaxDraws = 20'000;
// Keys that are passed over on the way to the one that expires first. With more of them, that one
// is looked for as under the other policies.
constexpr uint64_t kMostPassed = 1000;

bool OnlyVolatile(MaxmemoryPolicy policy) {
  return policy == MaxmemoryPolicy::kVolatileLru || policy == MaxmemoryPolicy::kVolatileLfu ||
         policy == MaxmemoryPolicy::kVolatileTtl || policy == MaxmemoryPolicy::kVolatileRandom;
}

// The key that expires next of those that may be evicted; nullptr without one.
data::Object* FirstToExpire(const data::DeadlineHeap& expiries) {
  const auto may_go = [](const data::DeadlineHeap::Item& item) {
    return item.object->may_be_evicted();
  };
  data::Object* first = nullptr;
  expiries.VisitUntil(expiries.FirstOf(INT64_MAX, may_go), [&](const auto& item) {
    if (may_go(item)) first = item.object;
    return first == nullptr;
  });
  return first;
}

}  // namespace

bool Partition::ExpireKeys() {
  const LatencyTimer timer(host_, "expire-cycle");
  auto budget = kMaxExpiredPerTick * static_cast<size_t>(host_->config().active_expire_effort);
  const int64_t now_ms = host_->NowMs();
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    data::Database* database = keyspace_->Logical(db);
    while (!database->expiries.empty() && database->expiries.top().deadline_ms <= now_ms) {
      if (budget-- == 0) return true;
      EmitExpiry(db, database, database->expiries.top().object, now_ms);
    }
  }
  if (ExpireElementsInBackground(&budget)) return true;
  return ExpireReceipts(budget) == budget;
}

int64_t Partition::Tick() {
  const int64_t now_ms = host_->clock().MonotonicMs();
  if (held_commits_.has_value() && held_commits_->until_ms <= now_ms) EndHold();
  // Nobody could take over when it was tried last.
  if (gives_up_) host_->NeedsTurnEnd(this);
  for (BlockedRequest& read : follower_reads_.TakeLate(now_ms - FollowerReads::kMostLagMs)) {
    host_->GiveBack(this, std::move(read));
  }
  bool more = DropValues();
  if (round_refused_) {
    round_refused_ = false;
    round_used_ = true;
    host_->NeedsTurnEnd(this);
  }
  if (!ready()) return more ? now_ms + 1 : 0;
  // While a request is suspended, everything has to stay as it left it.
  runs_.NoteTick();
  if (runs_.runs_alone()) return 0;
  if (runs_.suspended()) {
    EndOverdueRequests();
    return blocked_.next_deadline_ms();
  }
  if (host_->ActiveExpireEnabled() && MayExpire()) more |= ExpireKeys();
  ExpireLeases();
  MindSessionsElsewhere();
  more |= FindDueKeys();
  ServeReadyKeys();
  EndOverdueRequests();
  if (more) return now_ms + 1;
  int64_t next = NextForBlockedMs();
  for (const CopyWait& wait : copy_waits_) {
    const int64_t deadline_ms = wait.request.deadline_ms;
    if (deadline_ms != 0 && (next == 0 || deadline_ms < next)) next = deadline_ms;
  }
  const data::DeadlineHeap& leases = std::as_const(*keyspace_).leases();
  // A lock has to be deleted on time only if a request may wait for it. Others are deleted when
  // they are found, or at the next Tick.
  if (!blocked_.empty()) {
    const int64_t end = leases.empty() ? 0 : leases.top().deadline_ms + 1;
    for (const int64_t wanted : {end, sessions_elsewhere_.next_ms()}) {
      if (wanted != 0) next = next == 0 ? wanted : std::min(next, wanted);
    }
  }
  return next;
}

data::Object* Partition::Candidate(uint32_t logical, int64_t* score) {
  const Config& config = host_->config();
  data::Database* database = keyspace_->Logical(logical);
  const MaxmemoryPolicy policy = config.maxmemory_policy;
  const bool only_volatile = OnlyVolatile(policy);
  const size_t keys = only_volatile ? database->expiries.size() : database->table.size();
  if (keys == (only_volatile ? database->kept_expiries : database->kept_keys)) return nullptr;
  const bool by_expiry = policy == MaxmemoryPolicy::kVolatileTtl;
  if (by_expiry && database->kept_expiries <= kMostPassed) {
    data::Object* const first = FirstToExpire(database->expiries);
    if (first != nullptr) *score = database->expiries.DeadlineOf(first);
    return first;
  }
  const bool random =
      policy == MaxmemoryPolicy::kAllkeysRandom || policy == MaxmemoryPolicy::kVolatileRandom;
  const bool lfu = IsLfu(policy);
  const int64_t now_ns = host_->clock().MonotonicNs();
  data::Object* best = nullptr;
  for (int64_t i = 0; i < (best == nullptr ? kMaxDraws : config.maxmemory_samples); ++i) {
    data::Object* object = only_volatile ? database->expiries.at(rng_.Below(keys)).object
                                         : database->table.Random(&rng_);
    if (!object->may_be_evicted()) {
      if (i + 1 < kMaxDraws || !only_volatile) continue;
      object = FirstToExpire(database->expiries);
      if (object == nullptr) return nullptr;
    }
    if (random) {
      *score = static_cast<int64_t>(rng_.Next() >> 1);
      return object;
    }
    const int64_t kept = by_expiry ? database->expiries.DeadlineOf(object)
                         : lfu     ? LfuCounter(object->accessed, now_ns, config)
                                   : -static_cast<int64_t>(LruClockAt(now_ns) - object->accessed);
    if (best != nullptr && kept >= *score) continue;
    best = object;
    *score = kept;
  }
  return best;
}

size_t Partition::EvictableKeys() const {
  const MaxmemoryPolicy policy = host_->config().maxmemory_policy;
  if (!ready() || !MayExpire() || !evictable_ || policy == MaxmemoryPolicy::kNoEviction) return 0;
  const bool only_volatile = OnlyVolatile(policy);
  size_t keys = 0;
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    const data::Database& database = *keyspace_->Logical(db);
    keys += only_volatile ? database.expiries.size() - database.kept_expiries
                          : database.table.size() - database.kept_keys;
  }
  return keys;
}

data::Object* Partition::FindVictim(uint32_t* logical) {
  data::Object* victim = nullptr;
  int64_t victim_score = 0;
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    int64_t score = 0;
    data::Object* object = Candidate(db, &score);
    if (object == nullptr) continue;
    if (victim == nullptr || score < victim_score) {
      victim = object;
      *logical = db;
      victim_score = score;
    }
  }
  const MaxmemoryPolicy policy = host_->config().maxmemory_policy;
  const bool lru =
      policy == MaxmemoryPolicy::kAllkeysLru || policy == MaxmemoryPolicy::kVolatileLru;
  // As a moment, since time goes on until it is compared.
  if (lru) victim_score += LruClockAt(host_->clock().MonotonicNs());
  next_victim_ = victim == nullptr ? kNoVictim : victim_score;
  return victim;
}

void Partition::LookForVictim() {
  uint32_t db;
  if (EvictableKeys() == 0 || FindVictim(&db) == nullptr) next_victim_ = kNoVictim;
}

bool Partition::EvictOne() {
  uint32_t victim_db = 0;
  data::Object* const victim = FindVictim(&victim_db);
  if (victim == nullptr) return false;
  const LatencyTimer timer(host_, "eviction-del");
  Notify(kEvictedEvents, "evicted", victim_db, victim->key());
  EmitDelete(victim_db, keyspace_->Logical(victim_db), victim, host_->NowMs());
  ++host_->stats()->evicted_keys;
  return true;
}

bool Partition::OverMaxmemory() const {
  const uint64_t limit = host_->config().maxmemory_bytes;
  return limit != 0 && host_->UsedMemory() > limit;
}

Evicted Partition::Evict(size_t max_keys) {
  if (EvictableKeys() == 0) {
    next_victim_ = kNoVictim;
    return {.keys = 0, .exhausted = true};
  }
  Evicted evicted;
  while (evicted.keys < max_keys && OverMaxmemory()) {
    if (!EvictOne()) {
      evicted.exhausted = true;
      break;
    }
    ++evicted.keys;
  }
  return evicted;
}

bool Partition::EnsureMemory() {
  if (!OverMaxmemory()) return true;
  if (host_->config().maxmemory_policy == MaxmemoryPolicy::kNoEviction) return false;
  const LatencyTimer timer(host_, "eviction-cycle");
  if (host_->EvictLessUsed(this, kMaxEvictedPerWrite)) return true;
  const size_t evicted = Evict(kMaxEvictedPerWrite).keys;
  // Much is to be freed: this write goes through, the next ones go on evicting.
  if (evicted == kMaxEvictedPerWrite || !OverMaxmemory()) return true;
  return host_->EvictElsewhere(this, kMaxEvictedPerWrite - evicted);
}

}  // namespace holdfast::engine
