#include "partition/memory/eviction.h"

#include <algorithm>

#include "base/check.h"
#include "partition/latency_timer.h"
#include "partition/memory/key_use.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

// Keys that one write evicts at most before it gives up.
constexpr size_t kMaxEvictedPerWrite = 1000;
constexpr size_t kMaxEvictedForFollower = 5000;
// A database gets a VictimIndex when fewer than one of so many keys may be evicted, and keeps it
// until it is one of so many.
constexpr size_t kIndexBegins = 32;
constexpr size_t kIndexEnds = 8;
// Keys that are looked at for one that may be evicted: distributed transactions may keep them all.
constexpr int64_t kMaxDraws = 2000;
// Keys that are passed over on the way to the one that expires first. With more of them, that one
// is looked for as under the other policies.
constexpr uint64_t kMostPassed = 1000;

bool MayBeVictim(const Partition& partition, const data::Database& database,
                 const data::Object& object) {
  return object.may_be_evicted() && !partition.Keeps(database, object.key());
}

uint64_t KeptIn(const data::Database& database, bool only_volatile) {
  return database.Total(only_volatile ? &data::Tally::kept_expiries : &data::Tally::kept_keys);
}

size_t VictimsIn(const data::Database& database, bool only_volatile) {
  return (only_volatile ? database.expiries.size() : database.table.size()) -
         KeptIn(database, only_volatile);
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

VictimIndex::Victims Eviction::VictimsOf(uint32_t logical) const {
  const data::Keyspace& keyspace = partition_->keyspace();
  return {keyspace, *keyspace.Logical(logical), OnlyVolatile(partition_->PolicyOf(logical))};
}

VictimIndex* Eviction::IndexOf(uint32_t logical, size_t count, size_t among) {
  if (count * (indexes_.contains(logical) ? kIndexEnds : kIndexBegins) >= among) {
    indexes_.erase(logical);
    return nullptr;
  }
  return &indexes_[logical];
}

void Eviction::AddToIndex(uint32_t logical, const data::Object& object) {
  const auto it = indexes_.find(logical);
  if (it == indexes_.end()) return;
  const VictimIndex::Victims victims = VictimsOf(logical);
  it->second.Add(victims, object, &partition_->rng_);
  // Nothing may have been evicted for long.
  if (it->second.size() * kIndexEnds > 2 * victims.database.table.size()) indexes_.erase(it);
}

data::Object* Eviction::Candidate(uint32_t logical, int64_t* score) {
  const Config& config = host_->config();
  const MaxmemoryPolicy policy = partition_->PolicyOf(logical);
  const VictimIndex::Victims victims = VictimsOf(logical);
  const data::Database& database = victims.database;
  const size_t count = VictimsIn(database, victims.only_volatile);
  if (count == 0) return nullptr;
  const uint64_t kept_keys = KeptIn(database, victims.only_volatile);
  const bool by_expiry = policy == MaxmemoryPolicy::kVolatileTtl;
  if (by_expiry && kept_keys <= kMostPassed) {
    data::Object* const first = FirstToExpire(*partition_, database);
    if (first != nullptr) *score = database.expiries.DeadlineOf(first);
    return first;
  }
  Rng* const rng = &partition_->rng_;
  VictimIndex* const index = IndexOf(logical, count, count + kept_keys);
  if (index != nullptr) index->Fill(victims, count);
  const auto draw = [&]() -> data::Object* {
    if (index == nullptr) {
      return victims.only_volatile ? database.expiries.at(rng->Below(count + kept_keys)).object
                                   : database.table.Random(rng);
    }
    // When all entries were out of date, the rest of a scan comes first, and then a whole one.
    for (int scans = 0; scans < 2; ++scans) {
      if (data::Object* const object = index->Draw(victims, rng)) return object;
      index->Fill(victims, count);
    }
    return index->Draw(victims, rng);
  };
  const bool random =
      policy == MaxmemoryPolicy::kAllkeysRandom || policy == MaxmemoryPolicy::kVolatileRandom;
  const bool lfu = IsLfu(policy);
  const int64_t now_ns = host_->clock().MonotonicNs();
  data::Object* best = nullptr;
  int64_t samples = 0;
  for (int64_t i = 0; i < kMaxDraws && samples < config.maxmemory_samples; ++i) {
    data::Object* const object = draw();
    if (object == nullptr) break;
    if (!MayBeVictim(*partition_, database, *object)) continue;
    ++samples;
    if (random) {
      *score = static_cast<int64_t>(rng->Next() >> 1);
      return object;
    }
    const int64_t kept = by_expiry ? database.expiries.DeadlineOf(object)
                         : lfu     ? LfuCounter(object->accessed, now_ns, config)
                                   : -static_cast<int64_t>(LruClockAt(now_ns) - object->accessed);
    if (best != nullptr && kept >= *score) continue;
    best = object;
    *score = kept;
  }
  return best;
}

size_t Eviction::CountVictims(bool in_memory) const {
  const MaxmemoryPolicy policy = host_->config().PolicyOf(in_memory);
  if (policy == MaxmemoryPolicy::kNoEviction || partition_->is_meta()) return 0;
  const data::Keyspace& keyspace = partition_->keyspace();
  size_t keys = 0;
  for (uint32_t db = 0; db < keyspace.used_databases(); ++db) {
    if (keyspace.map().IsInMemory(db) != in_memory) continue;
    keys += VictimsIn(*keyspace.Logical(db), OnlyVolatile(policy));
  }
  return keys;
}

VictimsInMemory Eviction::InMemory() const {
  const data::Keyspace& keyspace = partition_->keyspace();
  VictimsInMemory found = VictimsInMemory::kNone;
  for (uint32_t db = 0; db < keyspace.used_databases(); ++db) {
    if (!keyspace.map().IsInMemory(db)) continue;
    const data::Database& database = *keyspace.Logical(db);
    if (VictimsIn(database, /*only_volatile=*/true) > 0) return VictimsInMemory::kWithExpiry;
    if (VictimsIn(database, /*only_volatile=*/false) > 0) found = VictimsInMemory::kWithoutExpiry;
  }
  return found;
}

bool Eviction::MayEvictNow() const {
  return partition_->ready() && partition_->expirer().MayExpire() && host_->MayEvict();
}

bool Eviction::TakesFromMemory() const {
  // All partitions have the same databases in memory.
  return partition_->keyspace().map().in_memory != 0 &&
         (CountVictims(/*in_memory=*/true) > 0 || host_->HasVictimsInMemory());
}

bool Eviction::HasOnlyItsShare() const {
  return has_share() && partition_->MemoryBytes() <= share_bytes_;
}

size_t Eviction::EvictableKeys() const {
  if (!MayEvictNow()) return 0;
  const bool in_memory = TakesFromMemory();
  return !in_memory && HasOnlyItsShare() ? 0 : CountVictims(in_memory);
}

data::Object* Eviction::FindVictim(bool in_memory, uint32_t* logical) {
  const MaxmemoryPolicy policy = host_->config().PolicyOf(in_memory);
  const data::Keyspace& keyspace = partition_->keyspace();
  data::Object* victim = nullptr;
  int64_t victim_score = 0;
  for (uint32_t db = 0; db < keyspace.used_databases(); ++db) {
    if (keyspace.map().IsInMemory(db) != in_memory || policy == MaxmemoryPolicy::kNoEviction)
      continue;
    int64_t score = 0;
    data::Object* object = Candidate(db, &score);
    if (object == nullptr) continue;
    if (victim == nullptr || score < victim_score) {
      victim = object;
      *logical = db;
      victim_score = score;
    }
  }
  const bool lru =
      policy == MaxmemoryPolicy::kAllkeysLru || policy == MaxmemoryPolicy::kVolatileLru;
  // As a moment, since time goes on until it is compared.
  if (lru) victim_score += LruClockAt(host_->clock().MonotonicNs());
  next_victim_ = victim == nullptr ? kNoVictim : victim_score;
  return victim;
}

void Eviction::LookForVictim() {
  uint32_t db;
  if (EvictableKeys() == 0 || FindVictim(TakesFromMemory(), &db) == nullptr)
    next_victim_ = kNoVictim;
}

bool Eviction::EvictOne(bool in_memory) {
  uint32_t victim_db = 0;
  data::Object* const victim = FindVictim(in_memory, &victim_db);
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
    const bool in_memory = TakesFromMemory();
    if ((!in_memory && HasOnlyItsShare()) || !EvictOne(in_memory)) {
      evicted.exhausted = true;
      break;
    }
    ++evicted.keys;
  }
  return evicted;
}

size_t Eviction::EvictForFollower(uint64_t bytes) {
  if (!MayEvictNow()) return 0;
  const uint64_t before = partition_->MemoryBytes();
  size_t keys = 0;
  while (keys < kMaxEvictedForFollower && partition_->MemoryBytes() + bytes > before &&
         EvictOne(/*in_memory=*/false)) {
    ++keys;
  }
  return keys;
}

bool Eviction::MakeRoom() {
  if (host_->EvictLessUsed(partition_, kMaxEvictedPerWrite)) return true;
  const size_t evicted = Evict(kMaxEvictedPerWrite).keys;
  // Much is to be freed: this write goes through, the next ones go on evicting.
  if (evicted == kMaxEvictedPerWrite || !OverMaxmemory()) return true;
  return host_->EvictElsewhere(partition_, kMaxEvictedPerWrite - evicted);
}

bool Eviction::EnsureMemory() {
  if (!OverMaxmemory()) return true;
  if (!host_->config().Evicts()) return false;
  const LatencyTimer timer(host_, "eviction-cycle");
  const bool took_from_memory = TakesFromMemory();
  if (MakeRoom()) return true;
  // The last keys in memory weren't enough, so now this partition's keys on disk may go.
  if (took_from_memory && !TakesFromMemory() && MakeRoom()) return true;
  return has_share();
}

}  // namespace holdfast::engine
