#include "engine/evictor.h"

#include <algorithm>

#include "base/check.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "partition/latency_timer.h"

namespace holdfast::engine {
namespace {

// Keys that a core evicts at most for one request of another: as many as that one may have been
// sent writes in a turn (net::Mailbox::kTasksPerTurn), and some more, so that it keeps up.
constexpr size_t kMaxEvictedPerRequest = 5000;
constexpr size_t kMaxEvictedPerTick = 500;

bool OverMaxmemory(const CoreState& core) {
  const uint64_t limit = core.config().maxmemory_bytes;
  return limit != 0 && core.UsedMemory() > limit;
}

bool HasSeveralRanks(const CoreState& core) {
  return core.config().cache_databases != 0 ||
         std::ranges::any_of(core.partitions(),
                             [](const auto& one) { return one->keyspace().map().in_memory != 0; });
}

// Whether the core has keys on disk that wait only for keys of an earlier rank, which another core
// is about to evict or has just evicted. A script may keep that core from it, so the hope has a
// limit.
bool HoldsKeysBack(const CoreState& core) {
  const uint64_t limit = core.config().maxmemory_bytes;
  return HasSeveralRanks(core) && core.MayEvict() && core.UsedMemory() <= limit + limit / 2 &&
         std::ranges::any_of(core.partitions(), [](const auto& one) {
           return one->ready() && one->eviction().HasVictimsOnDisk();
         });
}

}  // namespace

void EvictionHelper::Answered(bool exhausted, uint64_t keys) {
  CHECK(asked_);
  asked_ = false;
  exhausted_ = exhausted;
  exhausted_keys_ = keys;
}

bool Evictor::EvictElsewhere(Partition* asking, size_t max_keys) {
  const size_t evicted = EvictHere(asking, max_keys).keys;
  if (evicted == max_keys || !OverMaxmemory(*core_)) return true;
  return AskOthers();
}

bool Evictor::MayWrite() {
  if (!OverMaxmemory(*core_)) return true;
  const auto has_help = [](const auto& partition) { return partition->eviction().has_share(); };
  return core_->config().Evicts() && (EvictElsewhere(nullptr, kMaxEvictedPerTick) ||
                                      std::ranges::any_of(core_->partitions(), has_help));
}

bool Evictor::Tick() {
  // As in Redis, not while clients are paused.
  if (core_->paused()) return false;
  const uint64_t limit = core_->config().maxmemory_bytes;
  // As long as there is much room nobody compares, and to look takes time beside many locks.
  if (limit == 0 || core_->UsedMemory() < limit - limit / 10) return false;
  // The other cores compare.
  for (const auto& partition : core_->partitions()) partition->eviction().LookForVictim();
  if (!OverMaxmemory(*core_)) return false;
  // No key goes while values can leave memory instead.
  const auto may_drop = [](const auto& partition) { return partition->values().MayDropMore(); };
  if (std::ranges::any_of(core_->partitions(), may_drop)) return false;
  // A core with keys that are used less evicts at its own tick.
  const int64_t own = core_->NextVictimNow();
  Engine& engine = core_->engine();
  for (uint32_t i = 0; i < engine.cores(); ++i) {
    if (!engine.map().HasPartitionOn(i)) continue;
    const CoreState& other = engine.core(i);
    if (&other != core_ && GoesFirst(other.next_victim(), own)) return false;
  }
  return EvictHere(nullptr, kMaxEvictedPerTick).keys == kMaxEvictedPerTick;
}

bool Evictor::GoesFirst(int64_t victim, int64_t limit) const {
  const MaxmemoryPolicy policy = core_->config().PolicyOf(core_->NextRank());
  return engine::GoesFirst(victim, limit, policy, core_->clock().WallMs(),
                           core_->clock().MonotonicNs());
}

Evicted Evictor::EvictHere(const Partition* except, size_t max_keys, int64_t limit) {
  // Between two comparisons.
  constexpr size_t kAtOnce = 16;
  Evicted all{.keys = 0, .exhausted = true};
  if (!OverMaxmemory(*core_)) return {.keys = 0, .exhausted = false};
  const LatencyTimer timer(core_, "eviction-cycle");
  const EvictionRank rank = core_->NextRank();
  std::vector<Partition*> partitions;
  for (const auto& partition : core_->partitions()) {
    // The meta partition holds the cluster's own records, which must stay.
    if (partition.get() != except && !partition->is_meta()) partitions.push_back(partition.get());
  }
  while (all.keys < max_keys && !partitions.empty()) {
    const auto least =
        std::min_element(partitions.begin(), partitions.end(), [](Partition* a, Partition* b) {
          return a->eviction().next_victim() < b->eviction().next_victim();
        });
    if (limit != kNoVictim && !GoesFirst((*least)->eviction().next_victim(), limit)) break;
    const Evicted evicted = (*least)->eviction().Evict(std::min(kAtOnce, max_keys - all.keys));
    all.keys += evicted.keys;
    if (evicted.exhausted) partitions.erase(least);
    if (!OverMaxmemory(*core_)) break;
  }
  all.exhausted = partitions.empty();
  // The last keys of a rank have gone, so partitions that had none may give those of the next.
  if (all.exhausted && core_->NextRank() > rank) {
    const Evicted more = EvictHere(except, max_keys - all.keys, limit);
    return {.keys = all.keys + more.keys, .exhausted = more.exhausted};
  }
  return all;
}

bool Evictor::EvictLessUsed(Partition* asking, size_t max_keys) {
  const int64_t own = asking->eviction().next_victim();
  if (own == kNoVictim) return false;
  const size_t evicted = EvictHere(asking, max_keys, own).keys;
  if (evicted == max_keys || !OverMaxmemory(*core_)) return true;
  Engine& engine = core_->engine();
  helpers_.resize(engine.cores());
  for (uint32_t i = 0; i < engine.cores(); ++i) {
    if (!engine.map().HasPartitionOn(i)) continue;
    const CoreState& other = engine.core(i);
    if (&other == core_ || !GoesFirst(other.next_victim(), own)) continue;
    if (!helpers_[i].MayHelp(other.evictable_keys())) continue;
    if (!helpers_[i].asked()) Ask(i);
    on_credit_ = true;
    return true;
  }
  return false;
}

bool Evictor::AskOthers() {
  Engine& engine = core_->engine();
  helpers_.resize(engine.cores());
  bool hope = false;
  for (uint32_t i = 0; i < engine.cores(); ++i) {
    if (!engine.map().HasPartitionOn(i)) continue;
    if (i == core_->number()) continue;
    if (!helpers_[i].asked()) Ask(i);
    hope |= helpers_[i].MayHelp(engine.core(i).evictable_keys()) || HoldsKeysBack(*core_);
  }
  on_credit_ = hope;
  return hope;
}

void Evictor::Ask(uint32_t number) {
  helpers_[number].Ask();
  ++outstanding_;
  CoreState* const home = core_;
  CoreState* const other = &core_->engine().core(number);
  core_->Post(number, [home, other] {
    const bool exhausted = other->evictor().EvictHere(nullptr, kMaxEvictedPerRequest).exhausted &&
                           !HoldsKeysBack(*other);
    // A count of one rank's keys says nothing about a later one of another's.
    const uint64_t keys = HasSeveralRanks(*other) ? 0 : other->EvictableKeysNow();
    other->Post(home->number(), [home, number = other->number(), exhausted, keys] {
      home->evictor().Answered(number, exhausted, keys);
    });
  });
}

void Evictor::Answered(uint32_t number, bool exhausted, uint64_t keys) {
  helpers_[number].Answered(exhausted, keys);
  CHECK(outstanding_ > 0);
  if (--outstanding_ == 0) on_credit_ = false;
}

void Evictor::ConfigChanged() {
  for (EvictionHelper& helper : helpers_) helper.Forget();
  if (core_->config().maxmemory_bytes == 0) return;
  for (const auto& partition : core_->partitions()) partition->eviction().LookForVictim();
}

}  // namespace holdfast::engine
