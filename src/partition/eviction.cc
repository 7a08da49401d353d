#include "partition/eviction.h"

#include <algorithm>

#include "base/check.h"
#include "partition/key_use.h"
#include "partition/latency_timer.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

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

bool MayBeVictim(const Partition& partition, const data::Database& database,
                 const data::Object& object) {
  return object.may_be_evicted() && !partition.Keeps(database, object.key());
}

uint64_t KeptIn(const data::Database& database, bool only_volatile) {
  return database.Total(only_volatile ? &data::Tally::kept_expiries : &data::Tally::kept_keys);
}

// The key that expires next of those that may be evicted; nullptr without one.
data::Object* FirstToExpire(const Partition& partition, const data::Database& database) {
  const data::DeadlineHeap& expiries = database.expiries;
  const auto may_go = [&](const data::DeadlineHeap::Item& item) {
    return MayBeVictim(partition, database, *item.object);
  };
  data::Object* first = nullptr;
  expiries.VisitUntil(expiries.FirstOf(INT64_MAX, may_go), [&](const auto& item) {
    if (may_go(item)) first = item.object;
    return first == nullptr;
  });
  return first;
}

}  // namespace

data::Object* Eviction::Candidate(uint32_t logical, int64_t* score) {
  const Config& config = host_->config();
  data::Database* database = partition_->keyspace().Logical(logical);
  const MaxmemoryPolicy policy = config.maxmemory_policy;
  const bool only_volatile = OnlyVolatile(policy);
  const size_t keys = only_volatile ? database->expiries.size() : database->table.size();
  const uint64_t kept_keys = KeptIn(*database, only_volatile);
  if (keys == kept_keys) return nullptr;
  const bool by_expiry = policy == MaxmemoryPolicy::kVolatileTtl;
  if (by_expiry && kept_keys <= kMostPassed) {
    data::Object* const first = FirstToExpire(*partition_, *database);
    if (first != nullptr) *score = database->expiries.DeadlineOf(first);
    return first;
  }
  const bool random =
      policy == MaxmemoryPolicy::kAllkeysRandom || policy == MaxmemoryPolicy::kVolatileRandom;
  const bool lfu = IsLfu(policy);
  const int64_t now_ns = host_->clock().MonotonicNs();
  data::Object* best = nullptr;
  for (int64_t i = 0; i < (best == nullptr ? kMaxDraws : config.maxmemory_samples); ++i) {
    data::Object* object = only_volatile
                               ? database->expiries.at(partition_->rng_.Below(keys)).object
                               : database->table.Random(&partition_->rng_);
    if (!MayBeVictim(*partition_, *database, *object)) {
      if (i + 1 < kMaxDraws || !only_volatile) continue;
      object = FirstToExpire(*partition_, *database);
      if (object == nullptr) return nullptr;
    }
    if (random) {
      *score = static_cast<int64_t>(partition_->rng_.Next() >> 1);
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

size_t Eviction::EvictableKeys() const {
  const MaxmemoryPolicy policy = host_->config().maxmemory_policy;
  if (!partition_->ready() || !partition_->expirer().MayExpire() || partition_->is_meta() ||
      policy == MaxmemoryPolicy::kNoEviction || !host_->MayEvict())
    return 0;
  const bool only_volatile = OnlyVolatile(policy);
  size_t keys = 0;
  for (uint32_t db = 0; db < partition_->keyspace().used_databases(); ++db) {
    const data::Database& database = *partition_->keyspace().Logical(db);
    keys += (only_volatile ? database.expiries.size() : database.table.size()) -
            KeptIn(database, only_volatile);
  }
  return keys;
}

data::Object* Eviction::FindVictim(uint32_t* logical) {
  data::Object* victim = nullptr;
  int64_t victim_score = 0;
  for (uint32_t db = 0; db < partition_->keyspace().used_databases(); ++db) {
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

void Eviction::LookForVictim() {
  uint32_t db;
  if (EvictableKeys() == 0 || FindVictim(&db) == nullptr) next_victim_ = kNoVictim;
}

bool Eviction::EvictOne() {
  uint32_t victim_db = 0;
  data::Object* const victim = FindVictim(&victim_db);
  if (victim == nullptr) return false;
  const LatencyTimer timer(host_, "eviction-del");
  partition_->Notify(kEvictedEvents, "evicted", victim_db, victim->key());
  partition_->EmitDelete(victim_db, partition_->keyspace().Logical(victim_db), victim,
                         host_->NowMs());
  ++host_->stats()->evicted_keys;
  return true;
}

bool Eviction::OverMaxmemory() const {
  const uint64_t limit = host_->config().maxmemory_bytes;
  return limit != 0 && host_->UsedMemory() > limit;
}

Evicted Eviction::Evict(size_t max_keys) {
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

bool Eviction::EnsureMemory() {
  if (!OverMaxmemory()) return true;
  if (host_->config().maxmemory_policy == MaxmemoryPolicy::kNoEviction) return false;
  const LatencyTimer timer(host_, "eviction-cycle");
  if (host_->EvictLessUsed(partition_, kMaxEvictedPerWrite)) return true;
  const size_t evicted = Evict(kMaxEvictedPerWrite).keys;
  // Much is to be freed: this write goes through, the next ones go on evicting.
  if (evicted == kMaxEvictedPerWrite || !OverMaxmemory()) return true;
  return host_->EvictElsewhere(partition_, kMaxEvictedPerWrite - evicted);
}

}  // namespace holdfast::engine
