#include "partition/memory/cold_values.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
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

}  // namespace

ColdValue ColdValues::ColdValueOf(const data::Database& database, const data::Object& object) {
  ColdValue value;
  data::AppendMetaKey(&value.record_key, KeySlot(object.key()), database.physical, object.key());
  value.created = object.created();
  value.revision = object.revision();
  return value;
}

void ColdValues::AddMissing(const Request& request, std::vector<ColdValue>* missing) const {
  std::vector<int> positions;
  const data::Database* database = partition_->keyspace().Logical(request.db);
  const bool needs_values = request.command->NeedsValues(request.args);
  if (!needs_values && database->element_expiries.empty()) return;
  if (!FindKeys(*request.command, request.args, &positions)) return;
  const size_t needed = !needs_values                                      ? 0
                        : request.command->values == ValueUse::kOfFirstKey ? 1
                                                                           : positions.size();
  for (size_t i = 0; i < positions.size(); ++i) {
    const data::HashedKey key =
        partition_->keyspace().Hash(request.args[static_cast<size_t>(positions[i])]);
    if (!partition_->Owns(key.slot)) continue;
    const data::Object* object = database->table.Find(key);
    if (object == nullptr || !object->cold()) continue;
    // A collection whose elements have expired may not be there any more: its value tells.
    if (i < needed || Expirer::HasExpiredElements(*database, object, host_->NowMs())) {
      missing->push_back(ColdValueOf(*database, *object));
    }
  }
}

void ColdValues::AddExpiring(const Request& request, std::vector<ColdValue>* expiring) const {
  const data::Database& database = *partition_->keyspace().Logical(request.db);
  const int64_t now_ms = host_->NowMs();
  std::vector<int> positions;
  if (database.element_expiries.top().deadline_ms > now_ms) return;
  if (!FindKeys(*request.command, request.args, &positions)) return;
  for (const int i : positions) {
    const data::HashedKey key = partition_->keyspace().Hash(request.args[static_cast<size_t>(i)]);
    if (!partition_->Owns(key.slot)) continue;
    const data::Object* const object = database.table.Find(key);
    if (object == nullptr || !partition_->expirer().HasManyDue(database, object, now_ms)) continue;
    expiring->push_back(ColdValueOf(database, *object));
  }
}

bool ColdValues::ExpireAwaitedElements() {
  if (expiring_.empty()) return false;
  const awaited::Expiry expiry{std::move(expiring_.front())};
  expiring_.pop_front();
  if (!partition_->queue().Awaits(expiry)) return true;
  uint16_t slot;
  uint32_t physical;
  std::string_view name;
  CHECK(data::ParseMetaKey(expiry.record_key, &slot, &physical, &name));
  data::Keyspace& keyspace = partition_->keyspace();
  Key key{keyspace.Hash(name), 0, keyspace.Physical(physical), nullptr};
  if (key.database != nullptr) key.object = key.database->table.Find(key.hashed);
  const int64_t now_ms = host_->NowMs();
  if (key && partition_->expirer().HasManyDue(*key.database, key.object, now_ms)) {
    key.db = keyspace.LogicalOf(physical);
    partition_->expirer().ExpireElements(&key, now_ms, Expirer::kElementsAtOnce);
    expiring_.push_back(expiry.record_key);
  } else {
    Wake(expiry);
  }
  return true;
}

void ColdValues::RequestValues(std::vector<ColdValue> values) {
  if (values.empty()) return;
  ValueRequest request;
  request.period = load_period_;
  std::erase_if(values, [this](const ColdValue& value) {
    const uint64_t entry = copies_.EntryOf(value.created);
    if (entry <= partition_->applied_index()) return false;
    copies_.Want(entry, value);
    return true;
  });
  if (values.empty()) return;
  // A value may not be in the store yet in two cases. While this node followed, changes of cold
  // keys went to the store alone, and may still be on their way there. (As a leader it changes at
  // most their metas, so `revision` alone doesn't tell.) And a copy is made in the store, when its
  // entry gets there.
  const uint64_t stored = partition_->keyspace().txn_records().StoredUpTo(stored_revision_);
  const bool may_be_older = stored < followed_revision_;
  for (const ColdValue& value : values) {
    request.after_flush |= may_be_older && value.revision > stored;
    request.after_flush |= value.created > stored;
  }
  request.values = std::move(values);
  host_->LoadValues(partition_, std::move(request));
}

void ColdValues::NoteCopy(const Key& copy, bool moves, uint64_t bytes) {
  copies_.Add(copy.object->created(), partition_->open_index_, bytes);
  if (moves || host_->config().resident_memory_bytes != 0) return;
  copies_.Expect(copy.object->created(), bytes);
  WantValues({ColdValueOf(*copy.database, *copy.object)}, nullptr);
}

void ColdValues::Stored(uint64_t revision) {
  stored_revision_ = std::max(stored_revision_, revision);
  partition_->keyspace().txn_records().ForgetStored(stored_revision_);
  copies_.Stored(stored_revision_);
  copies_.Serve([this](uint64_t ticket) { Wake(awaited::Copy{ticket}); });
  FlushForCopies();
}

uint64_t ColdValues::CopyWithoutRoom(const Request& request) const {
  if (request.command->values != ValueUse::kOfFirstKey || copies_.empty()) return 0;
  std::vector<int> positions;
  if (!FindKeys(*request.command, request.args, &positions)) return 0;
  const data::HashedKey key =
      partition_->keyspace().Hash(request.args[static_cast<size_t>(positions[0])]);
  if (!partition_->Owns(key.slot)) return 0;
  const data::Object* source = partition_->keyspace().Logical(request.db)->table.Find(key);
  const data::Collection* collection = source == nullptr ? nullptr : source->collection();
  if (collection == nullptr || collection->records() <= kCopiedWhole) return 0;
  const uint64_t bytes = collection->MemoryBytes();
  return copies_.MustWait(bytes) ? bytes : 0;
}

void ColdValues::FlushForCopies() {
  if (!copies_.TakeFlush(partition_->applied_index())) return;
  ValueRequest request;
  request.period = load_period_;
  request.after_flush = true;
  host_->LoadValues(partition_, std::move(request));
}

void ColdValues::TakeValues(LoadedValues loaded) {
  if (loaded.period != load_period_) return;
  for (size_t i = 0; i < loaded.records.size(); ++i) {
    data::StoredRecord& record = loaded.records[i];
    copies_.Loaded(loaded.created[i]);
    if (partition_->keyspace().IsCold(record.key, loaded.created[i])) {
      Status status = record.status;
      if (status.ok()) {
        status = partition_->keyspace().Fill(record.key, loaded.created[i],
                                             record.value.has_value() ? &*record.value : nullptr,
                                             std::move(record.collection));
      }
      if (!status.ok()) Fatal("a value that was dropped can't be read: " + status.message());
      ++host_->stats()->values_loaded;
    }
    const auto load = loads_.find(record.key);
    if (load == loads_.end() || load->second.created != loaded.created[i]) continue;
    for (const auto& [db, key] : load->second.waited) partition_->waits().Wake(db, key);
    loads_.erase(load);
    partition_->queue().Wake(awaited::Value{record.key});
  }
  partition_->indexes().Schedule();
  partition_->waits().ServeReadyKeys();
  partition_->queue().Run();
}

// Requests that wait for values find that the partition doesn't lead, and go to the next leader.
void ColdValues::EndLoads() {
  ++load_period_;
  copies_.ForgetLoads();
  expiring_.clear();
  const std::map<std::string, Load> ended = std::exchange(loads_, {});
  partition_->queue().WakeAllButFiber();
  partition_->queue().Run();
  for (const auto& [record_key, load] : ended) {
    for (const auto& [db, key] : load.waited) partition_->waits().Wake(db, key);
  }
}

void ColdValues::WantValues(const std::vector<ColdValue>& wanted, const WaitedKey* waited) {
  std::vector<ColdValue> fresh;
  for (const ColdValue& value : wanted) {
    const auto [it, is_new] = loads_.try_emplace(value.record_key);
    // A generation that came after the one that is on its way is asked for anew.
    if (is_new || it->second.created != value.created) fresh.push_back(value);
    it->second.created = value.created;
    if (waited != nullptr) it->second.waited.push_back(*waited);
  }
  RequestValues(std::move(fresh));
}

void ColdValues::Wake(const WaitReason& reason) {
  partition_->queue().Wake(reason);
  partition_->queue().Run();
}

void ColdValues::Hold(Admission admission, HeldRequest request) {
  WaitQueue& queue = partition_->queue();
  std::string& connection = admission.connection;
  std::vector<WaitReason> reasons;
  if (admission.verdict == Admission::Verdict::kCopy) {
    reasons.emplace_back(awaited::Copy{copies_.Join(admission.copied_bytes)});
    queue.Add(std::move(connection), std::move(request), std::move(reasons));
    FlushForCopies();
  } else if (admission.verdict == Admission::Verdict::kExpiry) {
    for (const ColdValue& value : admission.missing) {
      reasons.emplace_back(awaited::Expiry{value.record_key});
      if (!queue.Awaits(reasons.back())) expiring_.push_back(value.record_key);
    }
    queue.Add(std::move(connection), std::move(request), std::move(reasons));
    host_->TickSoon();
  } else {
    for (const ColdValue& value : admission.missing) {
      reasons.emplace_back(awaited::Value{value.record_key});
    }
    std::vector<ValuePin> pins;
    Pin(admission.missing, &pins);
    queue.Add(std::move(connection), std::move(request), std::move(reasons), std::move(pins));
    WantValues(admission.missing, nullptr);
  }
}

void ColdValues::Pin(const std::vector<ColdValue>& values, std::vector<ValuePin>* pins) {
  for (const ColdValue& value : values) {
    std::weak_ptr<char>& known = pins_[value.record_key];
    ValuePin pin = known.lock();
    if (pin == nullptr) known = pin = std::make_shared<char>();
    pins->push_back(std::move(pin));
  }
}

void ColdValues::NoteApplied() {
  if (copies_.wants_any()) RequestValues(copies_.TakeWanted(partition_->applied_index()));
  FlushForCopies();
}

void ColdValues::StoreCaughtUp() { Wake(awaited::Store()); }

// ---- Dropping

bool ColdValues::DropValues() {
  absl::erase_if(pins_, [](const auto& one) { return one.second.expired(); });
  const uint64_t limit = host_->config().resident_memory_bytes;
  if (limit == 0 || partition_->is_meta() || partition_->memory_ != Partition::Memory::kWhole ||
      partition_->runs().suspended())
    return false;
  const int64_t now_ms = host_->clock().MonotonicMs();
  if (now_ms < next_drop_ms_) return false;
  uint64_t dropped = 0;
  for (size_t i = 0; i < kDropWindowsPerTick && dropped < kDroppedPerTick; ++i) {
    if (host_->UsedMemory() <= limit) return false;
    dropped += DropSome();
  }
  // When nothing could go, the store has to take something first.
  if (dropped == 0) next_drop_ms_ = now_ms + kRestAfterVainLookMs;
  return dropped > 0;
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

bool ColdValues::MayBeDropped(const data::Database& database, const data::Object& object) const {
  if (!data::MayBeCold(object.type()) || object.cold() || database.in_memory) return false;
  const uint64_t released = partition_->keyspace().released_revision();
  const uint64_t stored = partition_->keyspace().txn_records().StoredUpTo(stored_revision_);
  if (object.in_history() || std::max(object.revision(), released) > stored) return false;
  const data::Collection* collection = object.collection();
  const size_t bytes = collection != nullptr ? collection->MemoryBytes() : object.value_size();
  if (bytes < smallest_dropped_ || database.IsIndexed(object.type(), object.key())) return false;
  // Its expired elements are about to be deleted, and it may have been loaded for that.
  if (object.elements_position() != data::kNotInHeap &&
      Expirer::HasExpiredElements(database, &object, host_->NowMs())) {
    return false;
  }
  // A value that is dropped while it is being loaded would come back as it was when it was read.
  if (loads_.empty() && pins_.empty()) return true;
  const std::string record_key = ColdValueOf(database, object).record_key;
  return !loads_.contains(record_key) && !pins_.contains(record_key);
}

}  // namespace holdfast::engine
