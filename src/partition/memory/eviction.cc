#include "partition/memory/eviction.h"

#include <algorithm>
#include <array>
#include <span>
#include <string>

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

// Keys with an expiry may be of quite another size than the rest, so some of them are measured.
uint64_t BytesOfVictims(const data::Database& database, bool only_volatile) {
  constexpr size_t kMostMeasured = 64;
  const size_t victims = VictimsIn(database, only_volatile);
  if (victims == 0) return 0;
  const uint64_t keys = database.table.size();
  const uint64_t all_bytes = database.MemoryBytes();
  if (victims == keys) return all_bytes;
  if (!only_volatile) return all_bytes / keys * victims;
  const size_t measured = std::min(kMostMeasured, database.expiries.size());
  uint64_t bytes = 0;
  for (size_t i = 0; i < measured; ++i) {
    bytes += database.expiries.at(i * database.expiries.size() / measured).object->MemoryBytes();
  }
  return std::min(all_bytes, (bytes / measured + database.table.MemoryBytes() / keys) * victims);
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

// Random keys of a database, or of those with an expiry. They are drawn several at a time, so that
// the waits for their memory overlap. The database must not change meanwhile.
class Samples {
 public:
  // `wanted`: how many will probably be taken.
  Samples(const VictimIndex::Victims& victims, Rng* rng, size_t wanted)
      : victims_(victims), rng_(rng), at_once_(std::min(wanted, data::Table::kMostSampled)) {}

  // REQUIRES: there is such a key.
  data::Object* Next() {
    if (left_ == 0) Draw();
    return drawn_[--left_];
  }

 private:
  void Draw() {
    left_ = at_once_;
    const std::span objects(drawn_.data(), at_once_);
    if (!victims_.only_volatile) return victims_.database.table.Sample(rng_, objects);
    const data::DeadlineHeap& expiries = victims_.database.expiries;
    for (data::Object*& object : objects) {
      object = expiries.at(rng_->Below(expiries.size())).object;
      __builtin_prefetch(object);
    }
  }

  const VictimIndex::Victims& victims_;
  Rng* const rng_;
  const size_t at_once_;
  std::array<data::Object*, data::Table::kMostSampled> drawn_;
  size_t left_ = 0;
};

}  // namespace

data::Keyspace& Eviction::KeyspaceOf(EvictionRank rank) const {
  data::Keyspace* const arrived = partition_->arrived_keys().keyspace();
  return rank == EvictionRank::kMemory && arrived != nullptr ? *arrived : partition_->keyspace();
}

bool Eviction::IsOf(EvictionRank rank, const data::Keyspace& keyspace, uint32_t logical) const {
  return host_->config().RankOf(logical, keyspace.map().IsInMemory(logical)) == rank;
}

VictimIndex::Victims Eviction::ViewOf(EvictionRank rank, uint32_t logical) const {
  const data::Keyspace& keyspace = KeyspaceOf(rank);
  return {keyspace, *keyspace.Logical(logical), OnlyVolatile(host_->config().PolicyOf(rank))};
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
  const VictimIndex::Victims victims = ViewOf(partition_->RankOf(logical), logical);
  it->second.Add(victims, object, &partition_->rng_);
  // Nothing may have been evicted for long.
  if (it->second.size() * kIndexEnds > 2 * victims.database.table.size()) indexes_.erase(it);
}

data::Object* Eviction::Candidate(EvictionRank rank, uint32_t logical, int64_t* score) {
  const Config& config = host_->config();
  const MaxmemoryPolicy policy = config.PolicyOf(rank);
  const VictimIndex::Victims victims = ViewOf(rank, logical);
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
  const bool random =
      policy == MaxmemoryPolicy::kAllkeysRandom || policy == MaxmemoryPolicy::kVolatileRandom;
  Samples drawn(victims, rng, random ? 1 : static_cast<size_t>(config.maxmemory_samples));
  const auto draw = [&]() -> data::Object* {
    if (index == nullptr) return drawn.Next();
    // When all entries were out of date, the rest of a scan comes first, and then a whole one.
    for (int scans = 0; scans < 2; ++scans) {
      if (data::Object* const object = index->Draw(victims, rng)) return object;
      index->Fill(victims, count);
    }
    return index->Draw(victims, rng);
  };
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

size_t Eviction::CountVictims(EvictionRank rank) const {
  const MaxmemoryPolicy policy = host_->config().PolicyOf(rank);
  if (policy == MaxmemoryPolicy::kNoEviction || partition_->is_meta()) return 0;
  const data::Keyspace& keyspace = KeyspaceOf(rank);
  size_t keys = 0;
  for (uint32_t db = 0; db < keyspace.used_databases(); ++db) {
    if (IsOf(rank, keyspace, db)) keys += VictimsIn(*keyspace.Logical(db), OnlyVolatile(policy));
  }
  return keys;
}

uint64_t Eviction::EvictableBytes() const {
  uint64_t bytes = 0;
  using enum EvictionRank;
  for (const EvictionRank rank : {kMemory, kCache, kOther}) {
    if (CountVictims(rank) == 0) continue;
    const bool only_volatile = OnlyVolatile(host_->config().PolicyOf(rank));
    const data::Keyspace& keyspace = KeyspaceOf(rank);
    for (uint32_t db = 0; db < keyspace.used_databases(); ++db) {
      if (IsOf(rank, keyspace, db)) bytes += BytesOfVictims(*keyspace.Logical(db), only_volatile);
    }
  }
  return bytes;
}

VictimKind Eviction::VictimsOf(EvictionRank rank) const {
  if (partition_->is_meta()) return VictimKind::kNone;
  const data::Keyspace& keyspace = KeyspaceOf(rank);
  VictimKind found = VictimKind::kNone;
  for (uint32_t db = 0; db < keyspace.used_databases(); ++db) {
    if (!IsOf(rank, keyspace, db)) continue;
    const data::Database& database = *keyspace.Logical(db);
    if (VictimsIn(database, /*only_volatile=*/true) > 0) return VictimKind::kWithExpiry;
    if (VictimsIn(database, /*only_volatile=*/false) > 0) found = VictimKind::kWithoutExpiry;
  }
  return found;
}

bool Eviction::MayEvictNow(EvictionRank rank) const {
  const bool is_own = &KeyspaceOf(rank) == &partition_->keyspace();
  return (!is_own || (partition_->ready() && partition_->expirer().MayExpire())) &&
         host_->MayEvict();
}

bool Eviction::HasVictimsAtNode(EvictionRank rank) const {
  return CountVictims(rank) > 0 || host_->HasVictims(rank);
}

EvictionRank Eviction::NextRank() const {
  // All partitions have the same databases in memory.
  const bool is_in_memory = KeyspaceOf(EvictionRank::kMemory).map().in_memory != 0 &&
                            HasVictimsAtNode(EvictionRank::kMemory);
  return is_in_memory ? EvictionRank::kMemory : NextRankOnDisk();
}

EvictionRank Eviction::NextRankOnDisk() const {
  const bool is_cache =
      host_->config().cache_databases != 0 && HasVictimsAtNode(EvictionRank::kCache);
  return is_cache ? EvictionRank::kCache : EvictionRank::kOther;
}

uint64_t Eviction::ComparedBytes() const {
  if (NextRankOnDisk() == EvictionRank::kOther) return partition_->MemoryBytes();
  const data::Keyspace& keyspace = partition_->keyspace();
  uint64_t bytes = 0;
  for (uint32_t db = 0; db < keyspace.used_databases(); ++db) {
    if (!IsOf(EvictionRank::kCache, keyspace, db)) continue;
    bytes += keyspace.Logical(db)->Total(&data::Tally::object_bytes);
  }
  return bytes;
}

bool Eviction::HasOnlyItsShare(EvictionRank rank) const {
  return rank != EvictionRank::kMemory && has_share() && ComparedBytes() <= share_bytes_;
}

size_t Eviction::EvictableKeys() const {
  const EvictionRank rank = NextRank();
  return !MayEvictNow(rank) || HasOnlyItsShare(rank) ? 0 : CountVictims(rank);
}

data::Object* Eviction::FindVictim(EvictionRank rank, uint32_t* logical) {
  const MaxmemoryPolicy policy = host_->config().PolicyOf(rank);
  const data::Keyspace& keyspace = KeyspaceOf(rank);
  data::Object* victim = nullptr;
  int64_t victim_score = 0;
  for (uint32_t db = 0; db < keyspace.used_databases(); ++db) {
    if (!IsOf(rank, keyspace, db) || policy == MaxmemoryPolicy::kNoEviction) continue;
    int64_t score = 0;
    data::Object* object = Candidate(rank, db, &score);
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
  if (EvictableKeys() == 0 || FindVictim(NextRank(), &db) == nullptr) next_victim_ = kNoVictim;
}

bool Eviction::EvictOne(EvictionRank rank) {
  uint32_t victim_db = 0;
  data::Object* const victim = FindVictim(rank, &victim_db);
  if (victim == nullptr) return false;
  const LatencyTimer timer(host_, "eviction-del");
  ++host_->stats()->evicted_keys;
  data::Keyspace& keyspace = KeyspaceOf(rank);
  data::Database* const database = keyspace.Logical(victim_db);
  if (&keyspace == &partition_->keyspace()) {
    partition_->Notify(kEvictedEvents, "evicted", victim_db, victim->key());
    const bool is_amid_changes = !partition_->unlogged_.empty();
    partition_->EmitDelete(victim_db, database, victim, host_->NowMs());
    if (!is_amid_changes) partition_->KeepUnlogged();  // which frees the key
  } else {
    const std::string name(victim->key());
    keyspace.Erase(database, keyspace.Hash(name));
  }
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
    const EvictionRank rank = NextRank();
    if (!MayEvictNow(rank) || HasOnlyItsShare(rank) || !EvictOne(rank)) {
      evicted.exhausted = true;
      break;
    }
    ++evicted.keys;
  }
  return evicted;
}

size_t Eviction::EvictForFollower(uint64_t bytes) {
  const EvictionRank rank = NextRankOnDisk();
  if (!MayEvictNow(rank)) return 0;
  const uint64_t before = partition_->MemoryBytes();
  size_t keys = 0;
  while (keys < kMaxEvictedForFollower && partition_->MemoryBytes() + bytes > before &&
         EvictOne(rank)) {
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
  EvictionRank tried;
  // When the last keys of a rank weren't enough, those of the next one may go.
  do {
    tried = NextRank();
    if (MakeRoom()) return true;
  } while (NextRank() > tried);
  return has_share();
}

}  // namespace holdfast::engine
