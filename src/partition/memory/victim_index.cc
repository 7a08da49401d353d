#include "partition/memory/victim_index.h"

#include <algorithm>
#include <utility>

namespace holdfast::engine {
namespace {

// About a millisecond.
constexpr size_t kScannedAtOnce = 20'000;

bool HasExpiry(const data::Object& object) {
  return object.heap_position != data::kNotInHeap && object.heap_position != data::kInSession;
}

}  // namespace

void VictimIndex::Fill(const Victims& victims, size_t count) {
  if (!scans_) {
    if (2 * entries_.size() >= count) return;
    entries_.clear();
    scans_ = true;
    cursor_ = 0;
  }
  const auto take = [this](const data::Object* object) {
    if (object->may_be_evicted())
      entries_.push_back({std::string(object->key()), object->created()});
  };
  const data::DeadlineHeap& expiries = victims.database.expiries;
  do {
    if (victims.only_volatile) {
      const size_t end = std::min<size_t>(cursor_ + kScannedAtOnce, expiries.size());
      for (; cursor_ < end; ++cursor_) take(expiries.at(cursor_).object);
      scans_ = cursor_ < expiries.size();
    } else {
      cursor_ = victims.database.table.Scan(cursor_, kScannedAtOnce, take);
      scans_ = cursor_ != 0;
    }
  } while (scans_ && entries_.empty());
}

data::Object* VictimIndex::LookAtOne(const Victims& victims, Rng* rng) {
  Entry& entry = entries_[rng->Below(entries_.size())];
  data::Object* const object = victims.database.table.Find(victims.keyspace.Hash(entry.name));
  if (object != nullptr && object->created() == entry.created && object->may_be_evicted() &&
      (!victims.only_volatile || HasExpiry(*object))) {
    return object;
  }
  std::swap(entry, entries_.back());
  entries_.pop_back();
  return nullptr;
}

data::Object* VictimIndex::Draw(const Victims& victims, Rng* rng) {
  while (!entries_.empty()) {
    if (data::Object* const object = LookAtOne(victims, rng)) return object;
  }
  return nullptr;
}

void VictimIndex::Add(const Victims& victims, const data::Object& object, Rng* rng) {
  if (!object.may_be_evicted()) return;
  // Two for one, so that at most half of the entries are of keys that are gone.
  for (int i = 0; i < 2 && !entries_.empty(); ++i) (void)LookAtOne(victims, rng);
  entries_.push_back({std::string(object.key()), object.created()});
}

}  // namespace holdfast::engine
