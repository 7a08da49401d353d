// Which values leave memory; see partition/memory/cold_values.h.
#include <algorithm>

#include "data/objects/list_object.h"
#include "partition/memory/cold_values.h"
#include "partition/memory/key_use.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

// Keys are looked at in windows of so many, in the order of SCAN. Of those whose values may go, the
// half that wasn't used for longest loses them.
constexpr size_t kDropWindow = 256;
constexpr size_t kDropWindowsPerTick = 16;
// Freeing so many elements takes about a millisecond.
constexpr uint64_t kDroppedPerTick = 10'000;
// A core's timer may tick every millisecond, and for dozens of partitions.
constexpr int64_t kRestAfterVainLookMs = 90;
constexpr size_t kListsPerTick = 64;
constexpr size_t kSmallestKept = size_t{1} << 20;

// How long a kept value stays after its last use: the longer, the more a load of it costs.
int64_t KeptMs(size_t bytes) { return 2000 + static_cast<int64_t>(bytes / 100'000); }

}  // namespace

// Kept values take the partition's share of the limit, and one value more.
void ColdValues::Keep(const data::Object& object) {
  if (object.MemoryBytes() < kSmallestKept) return;
  uint64_t bytes = 0;
  for (const auto& [hash, kept] : kept_) bytes += kept.bytes;
  if (bytes > host_->config().resident_memory_bytes / kSlots * partition_->slots().size()) return;
  kept_[partition_->keyspace().Hash(object.key()).hash] = {object.MemoryBytes(),
                                                           host_->clock().MonotonicMs()};
}

void ColdValues::NoteUse(uint64_t hash, const data::Object& object, uint64_t used_ends) {
  if (object.type() == data::ObjectType::kList && used_ends != data::kAllItems) return;
  const auto it = kept_.find(hash);
  if (it != kept_.end()) it->second = {object.MemoryBytes(), host_->clock().MonotonicMs()};
}

uint64_t ColdValues::EndsInUse(const std::string& record_key, const data::Object& object) const {
  // A value that is dropped while it is being loaded would come back as it was when it was read.
  if (loads_.contains(record_key)) return data::kAllItems;
  if (kept_.contains(partition_->keyspace().Hash(object.key()).hash) &&
      !partition_->eviction().OverMaxmemory())
    return data::kAllItems;
  const auto after = pins_.upper_bound({record_key, data::kAllItems});
  const bool is_pinned = after != pins_.begin() && std::prev(after)->first.first == record_key;
  return is_pinned ? std::prev(after)->first.second : 0;
}

// False also while memory has to stay as it is.
bool ColdValues::IsAboveLimit() const {
  const uint64_t limit = host_->config().resident_memory_bytes;
  return limit != 0 && !partition_->is_meta() && partition_->has_whole_memory() &&
         !partition_->runs().suspended() && host_->UsedMemory() > limit;
}

bool ColdValues::DropValues() {
  const int64_t now_ms = host_->clock().MonotonicMs();
  std::erase_if(pins_, [](const auto& one) { return one.second.expired(); });
  absl::erase_if(kept_, [now_ms](const auto& one) {
    return now_ms - one.second.used_ms > KeptMs(one.second.bytes);
  });
  if (now_ms < next_drop_ms_) return false;
  if (DropMiddles() > 0) return true;
  uint64_t dropped = 0;
  for (size_t i = 0; i < kDropWindowsPerTick && dropped < kDroppedPerTick; ++i) {
    if (!IsAboveLimit()) return false;
    dropped += DropSome();
  }
  // When nothing could go, the store has to take something first.
  if (dropped == 0) next_drop_ms_ = now_ms + kRestAfterVainLookMs;
  return dropped > 0;
}

bool ColdValues::MayDropMore() const {
  return IsAboveLimit() && host_->clock().MonotonicMs() >= next_drop_ms_;
}

void ColdValues::NoteChange(const data::Database& database, const data::Object& object,
                            uint64_t hash) {
  if (object.revision() > counted_after_ || host_->config().resident_memory_bytes == 0) return;
  // A kept value would stay even if the store had it.
  if (kept_.contains(hash) || !IsWorthDropping(database, object)) return;
  changed_bytes_ += object.MemoryBytes();
}

uint64_t ColdValues::TakeChangedBytes() {
  counted_after_ = partition_->keyspace().max_revision();
  return std::exchange(changed_bytes_, 0);
}

// Among millions of keys a scan would come to a growing queue too late.
uint64_t ColdValues::DropMiddles() {
  std::set<std::string>& lists = partition_->keyspace().large_lists();
  for (size_t left = std::min(kListsPerTick, lists.size()); left > 0; --left) {
    auto next = lists.upper_bound(last_list_);
    if (next == lists.end()) next = lists.begin();
    last_list_ = *next;
    data::Database* database;
    const data::Object* const object = partition_->keyspace().FindRecord(last_list_, &database);
    if (object == nullptr || data::ListOf(*object) == nullptr ||
        object->MemoryBytes() < data::kLargeListBytes) {
      lists.erase(next);
    } else if (IsAboveLimit()) {
      if (const uint64_t runs = DropMiddle(last_list_); runs > 0) return runs;
    }
  }
  return 0;
}

uint64_t ColdValues::DropMiddle(const std::string& record_key) {
  constexpr uint64_t kLeastItems = 2;  // enough for a pop
  data::Database* database;
  data::Object* const object = partition_->keyspace().FindRecord(record_key, &database);
  const data::ListObject* const whole = object == nullptr ? nullptr : data::ListOf(*object);
  data::ListRuns* const list = whole == nullptr ? nullptr : whole->runs();
  // The items of a list that was renamed or copied are older than their records.
  if (list == nullptr || database->in_memory || object->created() > StoredUpTo()) return 0;
  const uint64_t items = std::max(kLeastItems, EndsInUse(record_key, *object));
  uint64_t runs = 0;
  partition_->keyspace().ChangeMiddle(
      database, object, [&] { runs = list->DropMiddle(StoredUpTo(), items, 2 * list_end_bytes_); });
  if (runs > 0) ++host_->stats()->values_dropped;
  return runs;
}

uint64_t ColdValues::DropSome() {
  // The next database that has keys.
  for (uint32_t i = 0; i < data::kLogicalDatabases && drop_cursor_ == 0; ++i) {
    drop_db_ = (drop_db_ + 1) % data::kLogicalDatabases;
    if (partition_->keyspace().Logical(drop_db_)->table.size() > 0) break;
  }
  data::Database* database = partition_->keyspace().Logical(drop_db_);
  std::vector<data::Object*> candidates;
  drop_cursor_ = database->table.Scan(drop_cursor_, kDropWindow, [&](data::Object* object) {
    partition_->keyspace().NoteIfLargeList(*database, *object);
    if (MayBeDropped(*database, *object)) candidates.push_back(object);
  });
  const Config& config = host_->config();
  const int64_t now_ns = host_->clock().MonotonicNs();
  // The smaller, the sooner it goes.
  const auto worth = [&config, now_ns,
                      lfu = IsLfu(config.maxmemory_policy)](const data::Object* object) -> int64_t {
    if (lfu) return LfuCounter(object->accessed, now_ns, config);
    return -static_cast<int64_t>(LruClockAt(now_ns) - object->accessed);
  };
  const auto half = static_cast<std::ptrdiff_t>((candidates.size() + 1) / 2);
  std::nth_element(
      candidates.begin(), candidates.begin() + half, candidates.end(),
      [&worth](const data::Object* a, const data::Object* b) { return worth(a) < worth(b); });
  uint64_t records = 0;
  for (auto it = candidates.begin(); it != candidates.begin() + half; ++it) {
    const data::Collection* collection = (*it)->collection();
    records += collection == nullptr ? 1 : collection->records();
    partition_->keyspace().Drop(database, *it);
    ++host_->stats()->values_dropped;
  }
  return records;
}

bool ColdValues::IsWorthDropping(const data::Database& database, const data::Object& object) const {
  if (!data::MayBeCold(object.type()) || object.cold() || database.in_memory) return false;
  if (object.in_history()) return false;
  const data::Collection* collection = object.collection();
  const size_t bytes = collection != nullptr ? collection->MemoryBytes() : object.value_size();
  return bytes >= smallest_dropped_ && !database.IsIndexed(object.type(), object.key());
}

bool ColdValues::MayBeDropped(const data::Database& database, const data::Object& object) const {
  if (!IsWorthDropping(database, object)) return false;
  const uint64_t released = partition_->keyspace().released_revision();
  if (std::max(object.revision(), released) > StoredUpTo()) return false;
  const data::ListObject* const list = data::ListOf(object);
  // One of a few huge items has no middle to give up.
  if (list != nullptr && list->WholeBytes() >= data::kBacklogBytes &&
      list->WholeBytes() / list->size() < data::kLargeListBytes)
    return false;
  // Its expired elements are about to be deleted, and it may have been loaded for that.
  if (object.elements_position() != data::kNotInHeap &&
      Expirer::HasExpiredElements(database, &object, host_->NowMs())) {
    return false;
  }
  if (loads_.empty() && pins_.empty() && kept_.empty()) return true;
  return EndsInUse(ColdValueOf(database, object).record_key, object) == 0;
}

}  // namespace holdfast::engine
