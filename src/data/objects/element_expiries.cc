#include "data/objects/element_expiries.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/check.h"
#include "base/hash.h"
#include "data/deadline_heap.h"
#include "data/objects/collection.h"
#include "data/objects/element.h"
#include "data/objects/tight.h"
#include "data/table.h"

namespace holdfast::data {
namespace {

// Searching more than this takes longer than a hash table does.
constexpr uint64_t kMostInARun = 128;
constexpr size_t kMostBytesInARun = 4096;

}  // namespace

struct ElementExpiries::Large {
  // The value of an element is its position in the heap.
  struct Position {
    static uint32_t Get(const Element* node) { return LoadFixed32(node->value().data()); }
    static void Set(Element* node, uint32_t position) {
      std::string bytes;
      AppendFixed32(&bytes, position);
      node->OverwriteValue(bytes);
    }
  };

  explicit Large(uint64_t seed) : hash_seed(seed), table(0, 0, seed) {}

  HashedKey Hashed(std::string_view element) const {
    return {element, Hash64(element, hash_seed), 0};
  }
  Element* Find(std::string_view element) const { return table.Find(Hashed(element)); }
  void Set(std::string_view element, int64_t at_ms) {
    Element* node = Find(element);
    if (node == nullptr) {
      std::string position;
      AppendFixed32(&position, kNotInHeap);
      node = Element::Create(element, position);
      element_bytes += node->MemoryBytes();
      table.Insert(Hashed(element), node);
    }
    times.Set(node, at_ms);
  }

  const uint64_t hash_seed;
  BasicTable<Element> table;
  BasicDeadlineHeap<Element, Position> times;
  size_t element_bytes = 0;
};

ElementExpiries::ElementExpiries(uint64_t hash_seed) : hash_seed_(hash_seed) {}
ElementExpiries::~ElementExpiries() = default;

uint64_t ElementExpiries::size() const { return large_ != nullptr ? large_->table.size() : count_; }

size_t ElementExpiries::MemoryBytes() const {
  size_t bytes = SizeClass(sizeof *this);
  if (small_.capacity() > std::string().capacity()) bytes += small_.capacity() + 1;
  if (large_ != nullptr) {
    bytes += SizeClass(sizeof *large_) + large_->table.MemoryBytes() + large_->element_bytes +
             large_->times.MemoryBytes();
  }
  return bytes;
}

ElementExpiries::PackedExpiry ElementExpiries::At(size_t begin) const {
  PackedExpiry place;
  place.begin = begin;
  ByteReader in(std::string_view(small_).substr(begin));
  uint64_t at_ms;
  CHECK(in.ReadFixed64(&at_ms) && in.ReadLengthPrefixed(&place.element));
  place.at_ms = static_cast<int64_t>(at_ms);
  place.end = static_cast<size_t>(place.element.data() + place.element.size() - small_.data());
  return place;
}

bool ElementExpiries::FindSmall(std::string_view element, PackedExpiry* place) const {
  for (size_t i = 0; i < small_.size(); i = place->end) {
    *place = At(i);
    if (place->element == element) return true;
  }
  return false;
}

int64_t ElementExpiries::Of(std::string_view element) const {
  if (large_ != nullptr) {
    const Element* node = large_->Find(element);
    return node == nullptr ? 0 : large_->times.DeadlineOf(node);
  }
  PackedExpiry place;
  return FindSmall(element, &place) ? place.at_ms : 0;
}

void ElementExpiries::FindNext() {
  next_ms_ = NextWithout([](std::string_view) { return false; });
}

void ElementExpiries::Set(std::string_view element, int64_t at_ms) {
  CHECK(at_ms > 0);
  const bool fits = count_ < kMostInARun && small_.size() + element.size() < kMostBytesInARun;
  PackedExpiry place;
  const bool found = large_ == nullptr && FindSmall(element, &place);
  if (large_ == nullptr && !found && !fits) BecomeLarge();
  if (large_ != nullptr) {
    large_->Set(element, at_ms);
    next_ms_ = large_->times.top().deadline_ms;
    return;
  }
  std::string entry;
  AppendFixed64(&entry, static_cast<uint64_t>(at_ms));
  AppendLengthPrefixed(&entry, element);
  ReplaceTight(&small_, found ? place.begin : small_.size(), found ? place.end - place.begin : 0,
               entry);
  if (!found) ++count_;
  FindNext();
}

void ElementExpiries::BecomeLarge() {
  large_ = std::make_unique<Large>(hash_seed_);
  for (size_t i = 0; i < small_.size();) {
    const PackedExpiry place = At(i);
    large_->Set(place.element, place.at_ms);
    i = place.end;
  }
  small_ = std::string();
  count_ = 0;
}

bool ElementExpiries::Remove(std::string_view element) {
  if (large_ != nullptr) {
    Element* node = large_->Find(element);
    if (node == nullptr) return false;
    large_->times.Remove(node);
    large_->table.Erase(large_->Hashed(element), node);
    large_->element_bytes -= node->MemoryBytes();
    Element::Free(node);
    next_ms_ = large_->times.empty() ? 0 : large_->times.top().deadline_ms;
    return true;
  }
  PackedExpiry place;
  if (!FindSmall(element, &place)) return false;
  ReplaceTight(&small_, place.begin, place.end - place.begin, "");
  --count_;
  FindNext();
  return true;
}

void ElementExpiries::VisitUntil(int64_t until_ms, Visit visit) const {
  if (large_ != nullptr) {
    large_->times.VisitUntil(until_ms, [visit](const auto& item) {
      return visit(item.object->key(), item.deadline_ms);
    });
    return;
  }
  for (size_t i = 0; i < small_.size();) {
    const PackedExpiry place = At(i);
    if (place.at_ms <= until_ms && !visit(place.element, place.at_ms)) return;
    i = place.end;
  }
}

bool ElementExpiries::AllUntil(int64_t until_ms) const {
  if (large_ == nullptr) {
    uint64_t count = 0;
    VisitUntil(until_ms, [&count](std::string_view, int64_t) { return ++count > 0; });
    return count == count_;
  }
  // Late times are at the end, as far as a heap has any order.
  for (size_t i = large_->times.size(); i-- > 0;) {
    if (large_->times.at(i).deadline_ms > until_ms) return false;
  }
  return true;
}

int64_t ElementExpiries::NextWithout(
    absl::FunctionRef<bool(std::string_view element)> is_left_out) const {
  int64_t next_ms = INT64_MAX;
  if (large_ != nullptr) {
    next_ms = large_->times.FirstOf(
        next_ms, [is_left_out](const auto& item) { return !is_left_out(item.object->key()); });
  }
  for (size_t i = 0; i < small_.size();) {
    const PackedExpiry place = At(i);
    if (place.at_ms < next_ms && !is_left_out(place.element)) next_ms = place.at_ms;
    i = place.end;
  }
  return next_ms == INT64_MAX ? 0 : next_ms;
}

std::string EncodeElementsHead(const ElementsHead& head) {
  std::string bytes = EncodeCount(head.elements);
  if (head.expiring == 0) return bytes;
  AppendVarint(&bytes, head.expiring);
  AppendVarint(&bytes, static_cast<uint64_t>(head.next_expiry_ms));
  return bytes;
}

bool DecodeElementsHead(std::string_view bytes, ElementsHead* head) {
  *head = {};
  ByteReader in(bytes);
  if (!in.ReadVarint(&head->elements)) return false;
  if (in.empty()) return true;
  uint64_t next_ms;
  if (!in.ReadVarint(&head->expiring) || !in.ReadVarint(&next_ms) || !in.empty()) return false;
  head->next_expiry_ms = static_cast<int64_t>(next_ms);
  return head->expiring > 0 && head->expiring <= head->elements && head->next_expiry_ms > 0;
}

std::string ElementsHeadAfter(const ElementExpiries* expiries, uint64_t elements,
                              const ExpiryChanges& changed) {
  ElementsHead head;
  head.elements = elements;
  if (expiries != nullptr) {
    head.expiring = expiries->size();
    head.next_expiry_ms =
        changed.empty()
            ? expiries->next_ms()
            : expiries->NextWithout([&changed](std::string_view e) { return changed.contains(e); });
  }
  for (const auto& [element, at_ms] : changed) {
    if (expiries != nullptr && expiries->Of(element) != 0) --head.expiring;
    if (at_ms == 0) continue;
    ++head.expiring;
    if (head.next_expiry_ms == 0 || at_ms < head.next_expiry_ms) head.next_expiry_ms = at_ms;
  }
  return EncodeElementsHead(head);
}

}  // namespace holdfast::data
