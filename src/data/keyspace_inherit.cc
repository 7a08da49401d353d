// How keys go from one keyspace to another, by their pointers; see data/heritage.h.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "data/keyspace.h"
#include "data/receipt_blocks.h"

namespace holdfast::data {

void Keyspace::TakeSlots(Keyspace* from, const SlotRange& slots) {
  const auto take = [this, from, slots](Database* database, Database* old) {
    database->table.TakeSlots(&old->table, slots.first, slots.last,
                              [&](Object* object) { TakeObject(database, object, from, old); });
  };
  for (uint32_t db = 0; db < kLogicalDatabases; ++db) take(Logical(db), from->Logical(db));
  if (receipts_->table.size() == 0) receipt_clock_ = from->receipt_clock_;
  take(receipts_.get(), from->receipts_.get());
  ahead_ms_ = std::max(ahead_ms_, from->ahead_ms_);
}

void Keyspace::TakeObject(Database* database, Object* object, Keyspace* from, Database* old) {
  const bool has_deadline = object->heap_position != kNotInHeap;
  const bool has_lease =
      has_deadline && object->heap_position != kInSession && HasLease(object->type());
  const int64_t lease_end_ms = has_lease ? from->leases_.DeadlineOf(object) : 0;
  const Meta meta = has_deadline ? MetaOf(*old, object) : Meta();
  from->DropDeadline(old, object);
  from->Uncount(old, object);
  Count(database, object);
  if (has_deadline) SetDeadline(database, object, meta);
  if (has_lease) leases_.Set(object, lease_end_ms);
  if (object->elements_position() == kNotInHeap) return;
  const int64_t next_ms = old->element_expiries.DeadlineOf(object);
  old->element_expiries.Remove(object);
  database->element_expiries.Set(object, next_ms);
}

void Keyspace::TakeRest(Keyspace* from) {
  CHECK(MemoryBytes() == 0);
  std::swap(map_, from->map_);
  databases_.swap(from->databases_);
  receipts_.swap(from->receipts_);
  for (const auto& database : databases_) {
    database->table.SetSlots(options_.first_slot, options_.last_slot);
  }
  receipts_->table.SetSlots(options_.first_slot, options_.last_slot);
  std::swap(leases_, from->leases_);
  sessions_.swap(from->sessions_);
  std::swap(cold_keys_, from->cold_keys_);
  receipt_clock_ = from->receipt_clock_;
  ahead_ms_ = from->ahead_ms_;
}

void Keyspace::PutOffReceipts(int64_t ms) {
  if (ms == 0) return;
  const auto put_off = [this, ms](Object* receipt) {
    Meta meta = MetaOf(*receipts_, receipt);
    PutOffReceipt(&meta, ms);
    receipt->SetMeta(meta);
  };
  uint64_t cursor = 0;
  do {
    cursor = receipts_->table.Scan(cursor, /*count=*/1000, put_off);
  } while (cursor != 0);
  receipts_->expiries.PutOff(ms);
  receipt_clock_.PutForward(ms);
}

}  // namespace holdfast::data
