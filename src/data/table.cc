#include "data/table.h"

#include <algorithm>
#include <bit>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "base/check.h"
#include "base/hash.h"
#include "data/objects/element.h"

namespace holdfast::data {
namespace {

constexpr int kPositionBits = 48;
constexpr uint64_t kPositionEnd = 1ULL << kPositionBits;
constexpr uint64_t kPointerMask = (1ULL << 48) - 1;
constexpr uint32_t kMinCapacity = 3;
// Those that differ. The others are 0, which leaves room in the cursors that clients get
// (ClientCursor).
constexpr int kUsedPositionBits = 24;
constexpr int kUnusedPositionBits = kPositionBits - kUsedPositionBits;
// Beyond this depth a full segment grows instead of splitting, so that a position lies in one
// segment: only reachable with a billion keys in a slot, or when thousands share the top bits of a
// seeded 64-bit hash.
constexpr uint8_t kMaxDepth = kUsedPositionBits;

// A word of a segment: the low 16 bits of the hash above a 48-bit pointer; 0 = empty.
uint64_t MakeWord(uint64_t hash, const void* node) {
  return (hash << 48) | reinterpret_cast<uint64_t>(node);
}
template <typename Node>
Node* WordNode(uint64_t word) {
  return reinterpret_cast<Node*>(word & kPointerMask);
}
uint32_t WordTag(uint64_t word) { return static_cast<uint32_t>(word >> 48); }

// The top `depth` bits.
uint32_t TopBits(uint64_t hash, uint8_t depth) {
  return depth == 0 ? 0 : static_cast<uint32_t>(hash >> (64 - depth));
}

uint64_t PositionOf(uint64_t hash) {
  return hash >> (64 - kUsedPositionBits) << kUnusedPositionBits;
}

// With its header of one word, a segment fills a size class of the allocator: 4, 6, 8, 12 … words.
uint32_t NextCapacity(uint32_t capacity) { return capacity + std::bit_floor(capacity + 1) / 2; }

// A segment is filled to at most 7/8.
bool IsFull(uint32_t count, uint32_t capacity) { return count * 8 >= capacity * 7; }

}  // namespace

// Open addressing with linear probing. The bucket of a word comes from its tag, so that a segment
// can be resized and compacted without touching the objects.
template <typename Node>
struct alignas(8) BasicTable<Node>::Segment {
  uint32_t capacity;
  uint32_t count : 24;
  uint8_t depth;  // how many top bits of the hash all objects here share
  // The bucket of a hash, or of its tag.
  uint32_t Home(uint64_t hash) const {
    return static_cast<uint32_t>((hash & 0xffff) * capacity >> 16);
  }
  uint32_t After(uint32_t i) const { return i + 1 == capacity ? 0 : i + 1; }
  uint32_t Distance(uint32_t from, uint32_t to) const {
    return to - from + (to < from ? capacity : 0);
  }
  uint64_t* words() { return reinterpret_cast<uint64_t*>(this + 1); }
  const uint64_t* words() const { return reinterpret_cast<const uint64_t*>(this + 1); }
};

template <typename Node>
struct BasicTable<Node>::Directory {
  uint8_t depth;
  uint32_t deepest = 0;  // segments whose depth is the directory's: 0 means that it can halve
  std::vector<Segment*> segments;
};

template <typename Node>
BasicTable<Node>::BasicTable(uint16_t first_slot, uint16_t last_slot, uint64_t seed)
    : first_slot_(first_slot), last_slot_(last_slot), seed_(seed) {
  CHECK(first_slot <= last_slot && last_slot < kSlots);
}

// Most of SELECT's databases stay empty, and FLUSHALL replaces all of them at once: an empty table
// must cost nothing to make.
template <typename Node>
void BasicTable<Node>::MakeSlots() {
  slots_.resize(IndexOf(last_slot_) + 1);
  groups_.resize((slots_.size() + kGroup - 1) / kGroup);
  memory_bytes_ = slots_.size() * sizeof(SlotTable) + groups_.size() * sizeof(uint64_t);
}

template <typename Node>
BasicTable<Node>::~BasicTable() {
  for (size_t index = 0; index < slots_.size(); ++index) {
    // A slot without nodes has no segment.
    if (groups_[index / kGroup] == 0) {
      index += kGroup - 1;
      continue;
    }
    SlotTable& slot = slots_[index];
    Segment* last = nullptr;
    const auto free_all = [&last, this](Segment* segment) {
      if (segment == nullptr || segment == last) return;
      last = segment;
      for (uint32_t i = 0; i < segment->capacity; ++i) {
        if (segment->words()[i] != 0) Node::Free(WordNode<Node>(segment->words()[i]));
      }
      FreeSegment(segment);
    };
    if (slot.directory != nullptr) {
      for (Segment* segment : slot.directory->segments) free_all(segment);
      delete slot.directory;
    } else {
      free_all(slot.only);
    }
  }
}

template <typename Node>
void BasicTable<Node>::TakeSlots(BasicTable* from, uint16_t first, uint16_t last) {
  if (from->size_ == 0) return;
  if (slots_.empty()) MakeSlots();
  size_t bytes = 0;
  const auto take = [&bytes](const Segment* segment) {
    bytes += sizeof(Segment) + segment->capacity * sizeof(uint64_t);
  };
  for (uint16_t number = first; number <= last; ++number) {
    const SlotTable slot = from->slots_[number - from->first_slot_];
    if (slot.count == 0) continue;
    from->Count(number, -static_cast<int>(slot.count));
    from->slots_[number - from->first_slot_] = {};
    CHECK(slots_[number - first_slot_].count == 0);
    slots_[number - first_slot_] = {slot.directory, slot.only, 0};
    Count(number, static_cast<int>(slot.count));
    if (slot.directory == nullptr) {
      take(slot.only);
      continue;
    }
    const std::vector<Segment*>& segments = slot.directory->segments;
    bytes += sizeof(Directory) + segments.size() * sizeof(Segment*);
    for (size_t i = 0; i < segments.size(); ++i) {
      if (i == 0 || segments[i] != segments[i - 1]) take(segments[i]);
    }
  }
  from->memory_bytes_ -= bytes;
  memory_bytes_ += bytes;
}

template <typename Node>
void BasicTable<Node>::SetSlots(uint16_t first, uint16_t last) {
  const std::vector<SlotTable> old = std::exchange(slots_, {});
  const uint16_t old_first = std::exchange(first_slot_, first);
  last_slot_ = last;
  const size_t kept_bytes = memory_bytes_ - old.size() * sizeof(SlotTable) -
                            std::exchange(groups_, {}).size() * sizeof(uint64_t);
  memory_bytes_ = 0;
  if (std::exchange(size_, 0) == 0) return;
  MakeSlots();
  memory_bytes_ += kept_bytes;
  for (size_t i = 0; i < old.size(); ++i) {
    if (old[i].count == 0) continue;
    const auto number = static_cast<uint16_t>(old_first + i);
    CHECK(number >= first && number <= last);
    slots_[number - first] = {old[i].directory, old[i].only, 0};
    Count(number, static_cast<int>(old[i].count));
  }
}

template <typename Node>
typename BasicTable<Node>::Segment* BasicTable<Node>::NewSegment(uint32_t capacity, uint8_t depth) {
  const size_t bytes = sizeof(Segment) + capacity * sizeof(uint64_t);
  auto* segment = static_cast<Segment*>(std::calloc(1, bytes));
  CHECK_MSG(segment != nullptr, "out of memory");
  segment->capacity = capacity;
  segment->depth = depth;
  memory_bytes_ += bytes;
  return segment;
}

template <typename Node>
void BasicTable<Node>::FreeSegment(Segment* segment) {
  memory_bytes_ -= sizeof(Segment) + segment->capacity * sizeof(uint64_t);
  std::free(segment);
}

template <typename Node>
uint64_t BasicTable<Node>::HashOf(const Node* object) const {
  return Hash64(object->key(), seed_);
}

template <typename Node>
typename BasicTable<Node>::Segment* BasicTable<Node>::FindSegment(const SlotTable& slot,
                                                                  uint64_t hash) const {
  if (slot.directory == nullptr) return slot.only;
  return slot.directory->segments[TopBits(hash, slot.directory->depth)];
}

template <typename Node>
Node* BasicTable<Node>::Find(const HashedKey& key) const {
  CHECK(key.slot >= first_slot_ && key.slot <= last_slot_);
  if (size_ == 0) return nullptr;
  const Segment* segment = FindSegment(slots_[IndexOf(key.slot)], key.hash);
  if (segment == nullptr) return nullptr;
  const auto tag = static_cast<uint32_t>(key.hash & 0xffff);
  for (uint32_t i = segment->Home(tag);; i = segment->After(i)) {
    const uint64_t word = segment->words()[i];
    if (word == 0) return nullptr;
    if (WordTag(word) == tag) {
      Node* object = WordNode<Node>(word);
      if (object->key() == key.key) return object;
    }
  }
}

// Each step goes over all keys, so that what it reads was prefetched by the step before.
template <typename Node>
void BasicTable<Node>::Prefetch(std::span<const HashedKey> keys) const {
  if (size_ == 0) return;
  constexpr size_t kAtOnce = 16;
  while (!keys.empty()) {
    const std::span<const HashedKey> some = keys.first(std::min(keys.size(), kAtOnce));
    keys = keys.subspan(some.size());
    const Segment* segments[kAtOnce];
    for (const HashedKey& key : some) {
      CHECK(key.slot >= first_slot_ && key.slot <= last_slot_);
      __builtin_prefetch(&slots_[IndexOf(key.slot)]);
    }
    for (size_t i = 0; i < some.size(); ++i) {
      segments[i] = FindSegment(slots_[IndexOf(some[i].slot)], some[i].hash);
      __builtin_prefetch(segments[i]);
    }
    for (size_t i = 0; i < some.size(); ++i) {
      if (segments[i] == nullptr) continue;
      __builtin_prefetch(segments[i]->words() + segments[i]->Home(some[i].hash));
    }
    for (size_t i = 0; i < some.size(); ++i) {
      if (segments[i] == nullptr) continue;
      const auto tag = static_cast<uint32_t>(some[i].hash & 0xffff);
      uint64_t word = 0;
      for (uint32_t at = segments[i]->Home(tag); (word = segments[i]->words()[at]) != 0;
           at = segments[i]->After(at)) {
        if (WordTag(word) == tag) break;
      }
      if (word == 0) continue;
      // A small object spans two or three lines.
      const char* object = reinterpret_cast<const char*>(WordNode<Node>(word));
      __builtin_prefetch(object);
      __builtin_prefetch(object + 64);
      __builtin_prefetch(object + 112);
    }
  }
}

template <typename Node>
void BasicTable<Node>::PutWord(Segment* segment, uint64_t word) const {
  uint32_t i = segment->Home(WordTag(word));
  while (segment->words()[i] != 0) i = segment->After(i);
  segment->words()[i] = word;
  ++segment->count;
}

template <typename Node>
typename BasicTable<Node>::Segment* BasicTable<Node>::Resized(Segment* segment, uint32_t capacity) {
  Segment* fresh = NewSegment(capacity, segment->depth);
  for (uint32_t i = 0; i < segment->capacity; ++i) {
    if (segment->words()[i] != 0) PutWord(fresh, segment->words()[i]);
  }
  FreeSegment(segment);
  return fresh;
}

// Points every directory entry of `old` (which covers `hash`) to `fresh`.
template <typename Node>
void BasicTable<Node>::ReplaceSegment(SlotTable* slot, Segment* old, Segment* fresh,
                                      uint64_t hash) {
  if (slot->directory == nullptr) {
    slot->only = fresh;
    return;
  }
  const uint8_t depth = slot->directory->depth;
  // `old` may be freed already: only its identity is used.
  const uint8_t spare = static_cast<uint8_t>(depth - fresh->depth);
  const uint32_t first = (TopBits(hash, depth) >> spare) << spare;
  for (uint32_t i = first; i < first + (1u << spare); ++i) {
    CHECK(slot->directory->segments[i] == old);
    slot->directory->segments[i] = fresh;
  }
}

// Splits the full segment that covers `hash` into two of one more bit.
template <typename Node>
void BasicTable<Node>::Split(SlotTable* slot, uint64_t hash) {
  if (slot->directory == nullptr) {
    slot->directory = new Directory{0, 1, {slot->only}};
    memory_bytes_ += sizeof(Directory) + sizeof(Segment*);
    slot->only = nullptr;
  }
  Directory* directory = slot->directory;
  Segment* old = FindSegment(*slot, hash);
  if (old->depth == directory->depth) {
    std::vector<Segment*> doubled(directory->segments.size() * 2);
    for (size_t i = 0; i < directory->segments.size(); ++i) {
      doubled[2 * i] = doubled[2 * i + 1] = directory->segments[i];
    }
    memory_bytes_ += directory->segments.size() * sizeof(Segment*);
    directory->segments = std::move(doubled);
    ++directory->depth;
    directory->deepest = 0;
  }
  const auto depth = static_cast<uint8_t>(old->depth + 1);
  Segment* halves[2] = {NewSegment(old->capacity, depth), NewSegment(old->capacity, depth)};
  for (uint32_t i = 0; i < old->capacity; ++i) {
    const uint64_t word = old->words()[i];
    if (word == 0) continue;
    PutWord(halves[TopBits(HashOf(WordNode<Node>(word)), depth) & 1], word);
  }
  const auto spare = static_cast<uint8_t>(directory->depth - old->depth);
  const uint32_t first = (TopBits(hash, directory->depth) >> spare) << spare;
  const uint32_t half = 1u << (spare - 1);
  for (uint32_t i = 0; i < 2 * half; ++i) directory->segments[first + i] = halves[i / half];
  if (depth == directory->depth) directory->deepest += 2;
  FreeSegment(old);
}

template <typename Node>
void BasicTable<Node>::Count(uint16_t slot, int delta) {
  const uint32_t index = IndexOf(slot);
  slots_[index].count += static_cast<uint32_t>(delta);
  groups_[index / kGroup] += static_cast<uint64_t>(static_cast<int64_t>(delta));
  size_ += static_cast<uint64_t>(static_cast<int64_t>(delta));
}

template <typename Node>
void BasicTable<Node>::Insert(const HashedKey& key, Node* object) {
  CHECK((reinterpret_cast<uint64_t>(object) & ~kPointerMask) == 0);
  CHECK(key.slot >= first_slot_ && key.slot <= last_slot_);
  if (slots_.empty()) MakeSlots();
  SlotTable* slot = &slots_[IndexOf(key.slot)];
  if (slot->only == nullptr && slot->directory == nullptr) slot->only = NewSegment(kMinCapacity, 0);
  Segment* segment = FindSegment(*slot, key.hash);
  while (IsFull(segment->count + 1, segment->capacity)) {
    if (segment->capacity < kSegmentCapacity || segment->depth >= kMaxDepth) {
      Segment* old = segment;
      segment = Resized(segment, NextCapacity(segment->capacity));
      ReplaceSegment(slot, old, segment, key.hash);
    } else {
      Split(slot, key.hash);
      segment = FindSegment(*slot, key.hash);
    }
  }
  PutWord(segment, MakeWord(key.hash, object));
  Count(key.slot, 1);
}

template <typename Node>
void BasicTable<Node>::Replace(const HashedKey& key, Node* old, Node* object) {
  CHECK(size_ > 0 && key.slot >= first_slot_ && key.slot <= last_slot_);
  Segment* segment = FindSegment(slots_[IndexOf(key.slot)], key.hash);
  CHECK(segment != nullptr);
  const uint64_t word = MakeWord(key.hash, old);
  for (uint32_t i = segment->Home(key.hash);; i = segment->After(i)) {
    CHECK(segment->words()[i] != 0);
    if (segment->words()[i] == word) {
      segment->words()[i] = MakeWord(key.hash, object);
      return;
    }
  }
}

template <typename Node>
void BasicTable<Node>::Erase(const HashedKey& key, Node* object) {
  CHECK(size_ > 0 && key.slot >= first_slot_ && key.slot <= last_slot_);
  SlotTable* slot = &slots_[IndexOf(key.slot)];
  Segment* segment = FindSegment(*slot, key.hash);
  CHECK(segment != nullptr);
  const uint64_t word = MakeWord(key.hash, object);
  uint32_t hole = segment->Home(key.hash);
  while (segment->words()[hole] != word) {
    CHECK(segment->words()[hole] != 0);
    hole = segment->After(hole);
  }
  // Close the gap: move back every following word whose probe sequence passes over the hole.
  for (uint32_t i = segment->After(hole); segment->words()[i] != 0; i = segment->After(i)) {
    const uint32_t home = segment->Home(WordTag(segment->words()[i]));
    if (segment->Distance(home, i) >= segment->Distance(hole, i)) {
      segment->words()[hole] = segment->words()[i];
      hole = i;
    }
  }
  segment->words()[hole] = 0;
  --segment->count;
  Count(key.slot, -1);
  MaybeShrink(slot, key.hash);
}

// Gives memory back after an erase: an empty slot keeps nothing, a sparse segment merges with its
// buddy or gets a smaller array.
template <typename Node>
void BasicTable<Node>::MaybeShrink(SlotTable* slot, uint64_t hash) {
  Segment* segment = FindSegment(*slot, hash);
  // Repeated, because an empty segment is merged nowhere else when its buddy was split until now,
  // and after the last object is gone no erase comes any more.
  while (segment->count * 8u <= segment->capacity && TryMerge(slot, hash)) {
    segment = FindSegment(*slot, hash);
  }
  if (slot->count == 0) {
    CHECK(slot->directory == nullptr && segment->count == 0);
    FreeSegment(segment);
    slot->only = nullptr;
    return;
  }
  if (segment->count * 8u <= segment->capacity && segment->capacity > kMinCapacity) {
    Segment* old = segment;
    segment = Resized(segment, std::max(kMinCapacity, segment->capacity / 2));
    ReplaceSegment(slot, old, segment, hash);
  }
}

// Merges the segment that covers `hash` with its buddy; false when it has none or both are too
// full.
template <typename Node>
bool BasicTable<Node>::TryMerge(SlotTable* slot, uint64_t hash) {
  Directory* directory = slot->directory;
  if (directory == nullptr) return false;
  Segment* segment = FindSegment(*slot, hash);
  CHECK(segment->depth > 0);
  const uint64_t buddy_hash = hash ^ (1ULL << (64 - segment->depth));
  Segment* buddy = FindSegment(*slot, buddy_hash);
  if (buddy->depth != segment->depth || (segment->count + buddy->count) * 2u > kSegmentCapacity) {
    return false;
  }
  const auto depth = static_cast<uint8_t>(segment->depth - 1);
  uint32_t capacity = kMinCapacity;
  while (IsFull(segment->count + buddy->count + 1, capacity)) capacity = NextCapacity(capacity);
  Segment* merged = NewSegment(capacity, depth);
  for (Segment* half : {segment, buddy}) {
    for (uint32_t i = 0; i < half->capacity; ++i) {
      if (half->words()[i] != 0) PutWord(merged, half->words()[i]);
    }
  }
  const auto spare = static_cast<uint8_t>(directory->depth - depth);
  const uint32_t first = (TopBits(hash, directory->depth) >> spare) << spare;
  for (uint32_t i = first; i < first + (1u << spare); ++i) directory->segments[i] = merged;
  if (segment->depth == directory->depth) directory->deepest -= 2;
  FreeSegment(segment);
  FreeSegment(buddy);
  if (directory->deepest > 0) return true;
  // No segment needs the last bit: halve the directory, or drop it.
  const size_t half = directory->segments.size() / 2;
  for (size_t i = 0; i < half; ++i) directory->segments[i] = directory->segments[2 * i];
  directory->segments.resize(half);
  directory->segments.shrink_to_fit();
  memory_bytes_ -= half * sizeof(Segment*);
  --directory->depth;
  if (directory->depth == 0) {
    slot->only = directory->segments[0];
    delete directory;
    slot->directory = nullptr;
    memory_bytes_ -= sizeof(Directory) + sizeof(Segment*);
    return true;
  }
  for (size_t i = 0; i < half; ++i) {
    if (directory->segments[i]->depth == directory->depth) ++directory->deepest;
  }
  return true;
}

template <typename Node>
uint64_t BasicTable<Node>::SlotSize(uint16_t slot) const {
  CHECK(slot >= first_slot_ && slot <= last_slot_);
  return slots_.empty() ? 0 : slots_[slot - first_slot_].count;
}

// Visits the objects of one slot from *position on, in position order; sets *position to where to
// go on (kPositionEnd when the slot is done); returns how many were visited.
template <typename Node>
size_t BasicTable<Node>::ScanSlot(const SlotTable& slot, uint64_t* position, size_t count,
                                  const std::function<void(Node*)>& visit) const {
  size_t visited = 0;
  std::vector<std::pair<uint64_t, Node*>> found;
  while (*position < kPositionEnd && visited < count) {
    const Segment* segment = FindSegment(slot, *position << (64 - kPositionBits));
    // One segment covers the positions that share its top bits.
    const uint64_t span = kPositionEnd >> segment->depth;
    const uint64_t end = (*position / span + 1) * span;
    found.clear();
    for (uint32_t i = 0; i < segment->capacity; ++i) {
      if (segment->words()[i] == 0) continue;
      Node* object = WordNode<Node>(segment->words()[i]);
      const uint64_t at = PositionOf(HashOf(object));
      if (at >= *position) found.emplace_back(at, object);
    }
    std::sort(found.begin(), found.end());
    *position = end;
    for (size_t i = 0; i < found.size(); ++i) {
      // Objects that share a position are returned together: the cursor can't fall between them.
      if (visited >= count && found[i].first != found[i - 1].first) {
        *position = found[i].first;
        break;
      }
      visit(found[i].second);
      ++visited;
    }
  }
  return visited;
}

template <typename Node>
uint64_t BasicTable<Node>::Scan(uint64_t cursor, size_t count,
                                const std::function<void(Node*)>& visit) const {
  uint32_t slot = CursorSlot(cursor);
  uint64_t position = cursor & (kPositionEnd - 1) & ~((1ULL << kUnusedPositionBits) - 1);
  if (slot < first_slot_) {
    slot = first_slot_;
    position = 0;
  }
  size_t visited = 0;
  while (size_ > 0 && slot <= last_slot_) {
    const uint32_t index = IndexOf(slot);
    if (groups_[index / kGroup] == 0) {
      slot = first_slot_ + (index / kGroup + 1) * kGroup;
      position = 0;
      continue;
    }
    if (slots_[index].count > 0) {
      if (visited >= count) return SlotCursor(static_cast<uint16_t>(slot)) | position;
      visited += ScanSlot(slots_[index], &position, count - visited, visit);
      if (position < kPositionEnd) return SlotCursor(static_cast<uint16_t>(slot)) | position;
    }
    ++slot;
    position = 0;
  }
  return 0;
}

template <typename Node>
uint64_t BasicTable<Node>::CursorOf(const HashedKey& key) {
  return SlotCursor(key.slot) | PositionOf(key.hash);
}

template <typename Node>
Node* BasicTable<Node>::Random(Rng* rng) const {
  if (size_ == 0) return nullptr;
  Node* found = nullptr;
  Sample(rng, {&found, 1});
  return found;
}

// The slot by rank, exactly; inside the slot by a random point of the hash range. Neighbours would
// be cheaper to find, but keys with one hash tag are neighbours, and often of one age.
template <typename Node>
void BasicTable<Node>::Sample(Rng* rng, std::span<Node*> found) const {
  CHECK(size_ > 0 && found.size() <= kMostSampled);
  struct Draw {
    uint64_t rank;
    size_t place;  // in `found`, whose order must say nothing about the slots
  };
  Draw draws[kMostSampled];
  for (size_t i = 0; i < found.size(); ++i) {
    const Draw draw{rng->Below(size_), i};
    size_t at = i;
    for (; at > 0 && draws[at - 1].rank > draw.rank; --at) draws[at] = draws[at - 1];
    draws[at] = draw;
  }
  const SlotTable* slots[kMostSampled];
  const Segment* segments[kMostSampled];
  size_t group = 0;
  uint64_t before_group = 0;  // objects
  for (size_t i = 0; i < found.size(); ++i) {
    while (draws[i].rank - before_group >= groups_[group]) before_group += groups_[group++];
    slots[i] = &SlotAt(group, draws[i].rank - before_group);
    segments[i] = FindSegment(*slots[i], rng->Next());
    __builtin_prefetch(segments[i]);
  }
  for (size_t i = 0; i < found.size(); ++i) {
    Node* const object = RandomIn(*slots[i], segments[i], rng);
    __builtin_prefetch(object);
    found[draws[i].place] = object;
  }
}

// Walks from the nearer end of the group.
template <typename Node>
auto BasicTable<Node>::SlotAt(size_t group, uint64_t rank) const -> const SlotTable& {
  const bool is_in_front = rank < groups_[group] / 2;
  const size_t last = std::min((group + 1) * kGroup, slots_.size()) - 1;
  const SlotTable* slot = &slots_[is_in_front ? group * kGroup : last];
  const ptrdiff_t step = is_in_front ? 1 : -1;
  uint64_t passed = is_in_front ? rank : groups_[group] - 1 - rank;
  for (; passed >= slot->count; slot += step) passed -= slot->count;
  return *slot;
}

// A segment is hit in proportion to its share of the hash range, which its share of the objects
// follows closely; inside it every object is as likely.
template <typename Node>
Node* BasicTable<Node>::RandomIn(const SlotTable& slot, const Segment* segment, Rng* rng) const {
  for (int tries = 0; tries < 1000; ++tries) {
    while (segment->count > 0) {
      const uint64_t word = segment->words()[rng->Below(segment->capacity)];
      if (word != 0) return WordNode<Node>(word);
    }
    segment = FindSegment(slot, rng->Next());
  }
  // A slot full of nearly empty segments: take its first object.
  Node* found = nullptr;
  uint64_t position = 0;
  ScanSlot(slot, &position, 1, [&found](Node* object) { found = object; });
  return found;
}

template class BasicTable<Object>;
template class BasicTable<Element>;

// From the top: 14 bits of the slot, 24 of the position, 15 of kMark.
namespace {
constexpr int kMarkBits = 15;
constexpr uint64_t kMark = 0x2d5b;
constexpr uint64_t kLargestExact = 1ULL << 53;
}  // namespace

uint64_t ClientCursor(uint64_t cursor) {
  return cursor == 0 ? 0 : cursor >> kUnusedPositionBits << kMarkBits | kMark;
}

uint64_t TableCursor(uint64_t client_cursor) {
  const bool has_mark =
      client_cursor < kLargestExact && (client_cursor & ((1ULL << kMarkBits) - 1)) == kMark;
  return has_mark ? client_cursor >> kMarkBits << kUnusedPositionBits : client_cursor;
}

}  // namespace holdfast::data
