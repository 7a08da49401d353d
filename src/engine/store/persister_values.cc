// Reads cold values, and keeps the memory that they take within the gap above resident-memory.
//
// A value can leave memory only when the store has its last change, however small that is. So the
// bound on the queue of entries isn't enough. While changed values take much:
//
//   a quarter of the gap is filled   the stores are written at once
//   half of it                       writes wait, and so do values that have been read
//
// Other things may fill the gap, such as the names of keys. To drop values that are in use would
// then gain little and cost much. So unless maxmemory is near, a core's changed values have to fill
// that part of the gap by themselves.
#include <algorithm>
#include <memory>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "engine/store/persister.h"

namespace holdfast::engine {
namespace {

constexpr size_t kReadAtOnce = 32;  // values
// Parts of the gap.
constexpr double kStoresAreWritten = 0.25;
constexpr double kWritesWait = 0.5;
// What changed values have to take to be worth a write, and how much memory grows between two
// searches for values that can leave. These two parts are divided among the cores.
constexpr double kMuchChanged = 0.125;
constexpr double kGrowthBetweenDrops = 0.0625;
// A round takes about a millisecond in each partition that has values to drop.
constexpr size_t kMostDropRounds = 8;

uint64_t ShareOf(uint64_t bytes, double part) {
  return static_cast<uint64_t>(static_cast<double>(bytes) * part);
}

}  // namespace

uint64_t Persister::Gap() const {
  constexpr uint64_t kLeastGap = uint64_t{64} << 20;
  const Config& config = core_->config();
  const uint64_t resident = config.resident_memory_bytes;
  const uint64_t gap = std::max(resident, kLeastGap);
  return config.maxmemory_bytes > resident ? std::min(gap, config.maxmemory_bytes - resident) : gap;
}

// The queues of all cores together get half of the gap.
uint64_t Persister::QueueLimit() const {
  constexpr uint64_t kLeastLimit = uint64_t{1} << 20;
  const uint64_t limit = core_->budget().queue;
  if (core_->config().resident_memory_bytes == 0) return limit;
  return std::min(limit, std::max(kLeastLimit, Gap() / 2 / core_->engine().cores()));
}

bool Persister::ChangedValuesFill(double part) const {
  const uint64_t resident = core_->config().resident_memory_bytes;
  if (resident == 0) return false;
  uint64_t changed = 0;
  for (const auto& slot : slots_) {
    changed += slot->changed_bytes;
    Partition& partition = *slot->partition;
    if (partition.values().changed_bytes() == 0) continue;
    // Only what the store is about to get is worth waiting for. Changes may have been undone, and a
    // suspended request may need more values before it can end.
    const bool is_on_its_way = slot->has_store() && !slot->hold.has_value() &&
                               partition.memory_end() > slot->stored_index &&
                               !partition.runs().suspended();
    if (is_on_its_way) changed += partition.values().changed_bytes();
  }
  const uint64_t gap = Gap();
  if (changed <= ShareOf(gap, kMuchChanged) / core_->engine().cores()) return false;
  const uint64_t mark = ShareOf(gap, part);
  const uint64_t used = core_->UsedMemory();
  if (used <= resident + mark) return false;
  const uint64_t maxmemory = core_->config().maxmemory_bytes;
  const bool is_near_maxmemory = maxmemory != 0 && used + gap > maxmemory + mark;
  return is_near_maxmemory || changed > mark;
}

// Changes that aren't committed stop no client: they may be waiting for other nodes.
bool Persister::saturated() const {
  return pending_load_ + withheld_load_ > QueueLimit() ||
         (pending_bytes_ > 0 && ChangedValuesFill(kWritesWait));
}

void Persister::WriteForChangedValues() {
  if (!ChangedValuesFill(kStoresAreWritten)) return;
  for (const auto& slot : slots_) {
    if (slot->partition->values().changed_bytes() > 0) Write(slot.get());
  }
}

bool Persister::MemoryHasGrown() {
  if (core_->config().resident_memory_bytes == 0) return false;
  const uint64_t used = core_->UsedMemory();
  least_memory_ = std::min(least_memory_, used);
  return used - least_memory_ > ShareOf(Gap(), kGrowthBetweenDrops) / core_->engine().cores();
}

// The next tick would be too late: values can come faster than that.
void Persister::DropValues() {
  const uint64_t resident = core_->config().resident_memory_bytes;
  if (resident == 0) return;
  const uint64_t mark = resident + ShareOf(Gap(), kStoresAreWritten);
  bool has_more = true;
  for (size_t i = 0; i < kMostDropRounds && has_more && core_->UsedMemory() > mark; ++i) {
    has_more = false;
    for (const auto& slot : slots_) has_more |= slot->partition->values().DropValues();
  }
  least_memory_ = core_->UsedMemory();
}

void Persister::TellCaughtUp() {
  if (!core_->StoreIsBehind()) {
    for (const auto& slot : slots_) slot->partition->values().StoreCaughtUp();
  }
  DeliverValues();
}

void Persister::LoadValues(Partition* partition, ValueRequest request) {
  Slot* slot = Find(partition);
  if (request.after_flush) {
    request.after_flush = false;
    ++slot->reading;
    Flush([this, slot, partition, request = std::move(request)]() mutable {
      --slot->reading;
      LoadValues(partition, std::move(request));
    });
    return;
  }
  for (size_t i = 0; i < request.values.size(); i += kReadAtOnce) {
    const size_t end = std::min(i + kReadAtOnce, request.values.size());
    Reading piece{slot, {request.period, false, {}}};
    for (size_t k = i; k < end; ++k) piece.request.values.push_back(std::move(request.values[k]));
    ++slot->reading;
    if (slot->store == nullptr) {
      slot->put_off.push_back(std::move(piece));
    } else {
      reads_.push_back(std::move(piece));
    }
  }
  PumpReads();
}

void Persister::PumpReads() {
  while (!reads_.empty() && reader_.pending() + arrivals_.size() < kMaxReads) {
    auto piece = std::make_shared<Reading>(std::move(reads_.front()));
    reads_.pop_front();
    const data::CollectionOptions options = piece->slot->partition->keyspace().collection_options();
    const bool posted =
        reader_.TryPost([this, piece, options, store = piece->slot->store]() mutable {
          auto loaded = std::make_shared<LoadedValues>();
          const Status status =
              ReadValues(store.get(), std::move(piece->request), options, loaded.get());
          if (!status.ok()) Fatal("LevelDB read failed, ending: " + status.message());
          store.reset();  // from then on the loop may lend it
          core_->PostFromAnyThread([this, slot = piece->slot, loaded] {
            arrivals_.push_back({slot, std::move(*loaded)});
            DeliverValues();
          });
        });
    CHECK_MSG(posted, "the loop alone posts reads, and has seen room");
  }
}

void Persister::DeliverValues() {
  while (!arrivals_.empty() && !ChangedValuesFill(kWritesWait)) {
    if (MemoryHasGrown()) DropValues();
    Arrival arrival = std::move(arrivals_.front());
    arrivals_.pop_front();
    --arrival.slot->reading;
    arrival.slot->partition->values().TakeValues(std::move(arrival.loaded));
  }
  WriteForChangedValues();
  PumpReads();
}

}  // namespace holdfast::engine
