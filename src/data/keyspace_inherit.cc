// How keys go from one keyspace to another, by their pointers; see data/split/inheritance.h.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "data/index/indexes.h"
#include "data/keyspace.h"

namespace holdfast::data {
namespace {

void TakeNames(Database* database, Database* old, size_t side) {
  for (std::unique_ptr<NameIndex>& theirs : old->histories) {
    if (theirs->names.size() == 0) continue;
    const auto own = std::ranges::find(database->histories, theirs->history.prefix,
                                       [](const auto& index) { return index->history.prefix; });
    if (theirs->history.is_numbered) {  // all of its keys have one slot
      if (theirs->names.At(0).object->side() != side) continue;
      CHECK((*own)->names.size() == 0);
      std::swap((*own)->history, theirs->history);
      own->swap(theirs);
      continue;
    }
    std::vector<NameEntry> taken;
    theirs->names.Walk(0, /*backwards=*/false, [&](const NameEntry& entry) {
      if (entry.object->side() == side) taken.push_back(entry);
      return true;
    });
    for (const NameEntry& entry : taken) {
      theirs->names.Erase(entry);
      (*own)->names.Insert(entry);
    }
    std::vector<ExpiringName> expiring;
    theirs->expiring.VisitAll([&](const ExpiringName& entry) {
      if (entry.object->side() == side) expiring.push_back(entry);
    });
    for (const ExpiringName& entry : expiring) {
      theirs->expiring.Erase(entry);
      (*own)->expiring.Insert(entry);
    }
  }
}

template <typename Heap>
void TakeSide(Heap* heap, Heap* from, size_t side) {
  CHECK(heap->side(side).empty());
  std::swap(heap->side(side), from->side(side));
}

}  // namespace

std::array<Database*, kLogicalDatabases + 1> Keyspace::InheritedDatabases() const {
  std::array<Database*, kLogicalDatabases + 1> all;
  std::ranges::transform(databases_, all.begin(), &std::unique_ptr<Database>::get);
  all.back() = receipts_.get();
  return all;
}

void Keyspace::SetBoundary(uint32_t slot) {
  for (Database* const database : InheritedDatabases()) {
    const uint32_t old = std::exchange(database->boundary, slot);
    if (old == slot || database->table.size() == 0) continue;
    const uint64_t from = Table::SlotCursor(static_cast<uint16_t>(std::min(old, slot)));
    const uint64_t to = Table::SlotCursor(static_cast<uint16_t>(std::max(old, slot)));
    database->undivided_from =
        database->undivided_to == 0 ? from : std::min(from, database->undivided_from);
    database->undivided_to = std::max(to, database->undivided_to);
    is_divided_ = false;
  }
}

bool Keyspace::Divide(size_t keys) {
  if (is_divided_) return false;
  for (Database* const database : InheritedDatabases()) {
    constexpr size_t kStep = 1000;  // so many may be looked at in vain, behind the end
    size_t seen = 0;
    const auto see = [this, database, &seen](Object* object) {
      ++seen;
      const size_t side = database->SideOf(SlotIn(database->physical, object->key()));
      if (object->side() != side) Cross(database, object);
    };
    while (database->undivided_to != 0) {
      if (seen >= keys) return true;
      const uint64_t next =
          database->table.Scan(database->undivided_from, std::min(keys - seen, kStep), see);
      database->undivided_from = next;
      if (next == 0 || next >= database->undivided_to) database->undivided_to = 0;
    }
    keys -= std::min(keys, seen);
  }
  is_divided_ = true;
  return false;
}

void Keyspace::Cross(Database* database, Object* object) {
  const bool has_deadline = object->heap_position < kInSession;
  const bool expires = has_deadline && !HasLease(object->type());
  if (has_deadline) (expires ? database->expiries : leases_).Cross(object);
  if (object->elements_position() != kNotInHeap) database->element_expiries.Cross(object);
  const bool is_kept_expiry = expires && !object->may_be_evicted();
  AddToTally(database, *object, -1);
  if (is_kept_expiry) --database->TallyOf(*object).kept_expiries;
  object->set_side(1 - object->side());
  AddToTally(database, *object, 1);
  if (is_kept_expiry) ++database->TallyOf(*object).kept_expiries;
}

void Keyspace::TakeSlots(Keyspace* from, const SlotRange& slots) {
  CHECK(is_divided_ && from->is_divided_);
  const size_t side = from->receipts_->SideOf(slots.first);
  if (!receipt_clock_.is_set()) receipt_clock_ = from->receipt_clock_;
  const auto theirs = from->InheritedDatabases();
  for (size_t i = 0; Database* const database : InheritedDatabases()) {
    Database* const old = theirs[i++];
    CHECK(database->boundary == old->boundary);
    if (database->indexes != nullptr) database->indexes->TakeSide(old->indexes.get(), side);
    database->table.TakeSlots(&old->table, slots.first, slots.last);
    std::swap(database->tallies[side], old->tallies[side]);
    cold_keys_ += database->tallies[side].cold_keys;
    from->cold_keys_ -= database->tallies[side].cold_keys;
    TakeSide(&database->expiries, &old->expiries, side);
    TakeSide(&database->element_expiries, &old->element_expiries, side);
    database->sessions.TakeSide(&old->sessions, side);
    TakeNames(database, old, side);
  }
  CountUsedDatabases();
  TakeSide(&leases_, &from->leases_, side);
  std::erase_if(from->sessions_, [this, slots](const auto& session) {
    return slots.Has(session.first.second) && sessions_.insert(session).second;
  });
  ahead_ms_ = std::max(ahead_ms_, from->ahead_ms_);
}

void Keyspace::TakeRest(Keyspace* from) {
  CHECK(MemoryBytes() == 0);
  std::swap(map_, from->map_);
  databases_.swap(from->databases_);
  std::swap(used_databases_, from->used_databases_);
  std::swap(has_indexes_, from->has_indexes_);
  receipts_.swap(from->receipts_);
  for (const auto& database : databases_) {
    database->table.SetSlots(options_.first_slot, options_.last_slot);
  }
  receipts_->table.SetSlots(options_.first_slot, options_.last_slot);
  std::swap(leases_, from->leases_);
  sessions_.swap(from->sessions_);
  std::swap(cold_keys_, from->cold_keys_);
  std::swap(is_divided_, from->is_divided_);
  receipt_clock_ = from->receipt_clock_;
  ahead_ms_ = from->ahead_ms_;
}

void Keyspace::PutOffReceipts(int64_t ms) {
  if (ms == 0) return;
  const auto put_off = [this, ms](Object* receipt) {
    Meta meta = MetaOf(*receipts_, receipt);
    meta.expire_at_ms += ms;
    receipt->SetMeta(meta);
  };
  uint64_t cursor = 0;
  do {
    cursor = receipts_->table.Scan(cursor, /*count=*/1000, put_off);
  } while (cursor != 0);
  receipts_->expiries.PutOff(ms);
}

}  // namespace holdfast::data
