#include "partition/memory/cold_values.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "data/objects/list_object.h"
#include "partition/partition.h"
#include "request/key_part.h"

namespace holdfast::engine {
namespace {

// A request that empties an end has to know the position of the next item.
uint64_t EndsNeededFor(uint64_t used_ends) { return std::min(used_ends + 1, data::kAllItems); }

// Whether the record was read whole, and has the last change that memory knows of.
bool IsCurrent(const data::StoredRecord& record, const data::Object& object) {
  if (!record.status.ok() || !record.value.has_value()) return false;
  data::Meta stored;
  std::string_view rest;
  return data::ParseMeta(*record.value, &stored, &rest).ok() &&
         stored.created == object.created() && stored.revision == object.revision() &&
         stored.version == object.version();
}

}  // namespace

Status ReadValues(storage::Store* store, ValueRequest request,
                  const data::CollectionOptions& options, LoadedValues* loaded) {
  loaded->period = request.period;
  loaded->values = std::move(request.values);
  for (const ColdValue& value : loaded->values) {
    RETURN_IF_ERROR(
        data::ReadRecords(store, {value.record_key}, options, &loaded->records, value.list));
  }
  return Status::Ok();
}

ColdValue ColdValues::ColdValueOf(const data::Database& database, const data::Object& object) {
  ColdValue value;
  data::AppendMetaKey(&value.record_key, KeySlot(object.key()), database.physical, object.key());
  value.created = object.created();
  value.revision = object.revision();
  return value;
}

bool ColdValues::Lacks(const data::Object& object, uint64_t used_ends) {
  const data::ListObject* const list = data::ListOf(object);
  return list == nullptr ? object.cold() : !list->HasEnds(EndsNeededFor(used_ends));
}

ColdValue ColdValues::Lacking(const data::Database& database, const data::Object& object,
                              uint64_t used_ends) const {
  ColdValue value = ColdValueOf(database, object);
  if (object.type() != data::ObjectType::kList) return value;
  if (host_->config().resident_memory_bytes != 0) value.ends = EndsNeededFor(used_ends);
  value.list = object.cold() ? ReadOfEnds(value.ends)
                             : data::ListOf(object)->runs()->MissingEnds(value.ends);
  value.list.least_bytes = list_end_bytes_;
  value.list.generation = object.created();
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
  const uint64_t ends = EndsUsedBy(*request.command, request.args);
  for (size_t i = 0; i < positions.size(); ++i) {
    const data::HashedKey key =
        partition_->keyspace().Hash(request.args[static_cast<size_t>(positions[i])]);
    if (!partition_->Owns(key.slot)) continue;
    const data::Object* object = database->table.Find(key);
    if (object == nullptr || !Lacks(*object, ends)) continue;
    // A collection whose elements have expired may not be there any more: its value tells.
    if (i < needed || Expirer::HasExpiredElements(*database, object, host_->NowMs())) {
      missing->push_back(Lacking(*database, *object, ends));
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
    if (object == nullptr || !expirer_->HasManyDue(database, object, now_ms)) continue;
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
  if (key && expirer_->HasManyDue(*key.database, key.object, now_ms)) {
    key.db = keyspace.LogicalOf(physical);
    expirer_->ExpireElements(&key, now_ms, Expirer::kElementsAtOnce);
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
  const uint64_t stored = StoredUpTo();
  const bool may_be_older = stored < followed_revision_;
  for (const ColdValue& value : values) {
    request.after_flush |= may_be_older && value.revision > stored;
    request.after_flush |= value.created > stored;
  }
  request.values = std::move(values);
  host_->LoadValues(partition_, std::move(request));
}

void ColdValues::NoteCopy(const Key& copy, uint64_t index, bool moves, uint64_t bytes) {
  copies_.Add(copy.object->created(), index, bytes);
  const bool has_limit = host_->config().resident_memory_bytes != 0;
  if (moves && has_limit) changed_bytes_ += copy.object->MemoryBytes();
  if (moves || has_limit) return;
  copies_.Expect(copy.object->created(), bytes);
  WantValues({ColdValueOf(*copy.database, *copy.object)}, nullptr);
}

uint64_t ColdValues::StoredUpTo() const {
  return partition_->keyspace().txn_records().StoredUpTo(stored_revision_);
}

void ColdValues::Stored(uint64_t revision) {
  stored_revision_ = std::max(stored_revision_, revision);
  partition_->keyspace().txn_records().ForgetStored(stored_revision_);
  copies_.Stored(stored_revision_);
  next_drop_ms_ = 0;
  if (host_->config().resident_memory_bytes != 0) host_->TickSoon();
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

void ColdValues::Fill(const ColdValue& value, data::StoredRecord* record) {
  data::Keyspace& keyspace = partition_->keyspace();
  data::Database* database;
  data::Object* const object = keyspace.FindRecord(value.record_key, &database);
  if (object == nullptr || object->created() != value.created) return;
  const data::ListMiddle* const middle = data::MiddleOf(*object);
  const bool is_middle = value.list.middle.count > 0;
  if (is_middle ? middle == nullptr || *middle != value.list.middle : !object->cold()) return;
  if (value.by_follower) {
    const bool is_unchanged =
        partition_->has_whole_memory() && object->revision() == value.revision;
    if (!is_unchanged || !IsCurrent(*record, *object)) return;
  }
  Status status = record->status;
  if (status.ok() && is_middle) {
    keyspace.ChangeMiddle(database, object, [object, record] {
      auto& items = static_cast<data::ListObject&>(*record->collection);
      data::ListOf(*object)->runs()->FillMiddle(std::move(items.MakeRuns()));
    });
  } else if (status.ok()) {
    status = keyspace.Fill(value.record_key, value.created,
                           record->value.has_value() ? &*record->value : nullptr,
                           std::move(record->collection));
  }
  if (!status.ok()) Fatal("a value that was dropped can't be read: " + status.message());
  ++host_->stats()->values_loaded;
  // It can leave again as soon as its request has run.
  if (!is_middle) next_drop_ms_ = 0;
  if (value.ends == data::kAllItems) Keep(*keyspace.FindRecord(value.record_key, &database));
}

void ColdValues::TakeValues(LoadedValues loaded) {
  if (loaded.period != load_period_) return;
  for (size_t i = 0; i < loaded.records.size(); ++i) {
    data::StoredRecord& record = loaded.records[i];
    const ColdValue& value = loaded.values[i];
    copies_.Loaded(value.created);
    Fill(value, &record);
    const auto load = loads_.find(record.key);
    if (load == loads_.end() || load->second.created != value.created) continue;
    for (const auto& [db, key] : load->second.waited) partition_->waits().Wake(db, key);
    loads_.erase(load);
    // One end may be loading at every tick, while the other grows.
    if (value.list.middle.count > 0 && IsAboveLimit()) DropMiddle(record.key);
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

void ColdValues::WantWhileFollowing(std::vector<ColdValue> wanted) {
  NoteFollowed(partition_->keyspace().max_revision());
  for (ColdValue& value : wanted) value.by_follower = true;
  WantValues(wanted, nullptr);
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
    // Pins of all that a pipeline has queued could fill memory while its first request waits. A
    // later one asks again in its turn, if its values have left by then.
    const bool is_first = queue.FrontOf(connection) == WaitQueue::Front::kNone;
    if (is_first) Pin(admission.missing, &pins);
    queue.Add(std::move(connection), std::move(request), std::move(reasons), std::move(pins));
    WantValues(admission.missing, nullptr);
  }
}

void ColdValues::Pin(const std::vector<ColdValue>& values, std::vector<ValuePin>* pins) {
  for (const ColdValue& value : values) {
    std::weak_ptr<char>& known = pins_[{value.record_key, value.ends}];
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

}  // namespace holdfast::engine
