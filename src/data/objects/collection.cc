#include "data/objects/collection.h"

#include "base/bytes.h"
#include "base/check.h"
#include "data/objects/element_expiries.h"
#include "data/objects/hash_object.h"
#include "data/objects/journal.h"
#include "data/objects/list_object.h"
#include "data/objects/lock_holders.h"
#include "data/objects/set_object.h"
#include "data/objects/sorted_set_object.h"
#include "data/objects/stream_object.h"

namespace holdfast::data {
namespace {

// What follows kind and element.
bool ReadRestOfChange(uint8_t kind, ByteReader* in, ElementChange* change) {
  if (kind == '+') return in->ReadLengthPrefixed(&change->value);
  if (kind == 't') {
    uint64_t at_ms;
    if (!in->ReadVarint(&at_ms) || at_ms > INT64_MAX) return false;
    change->expire_at_ms = static_cast<int64_t>(at_ms);
    return true;
  }
  change->is_delete = true;
  if (kind == '-') return true;
  change->is_back = kind == '>';
  return (kind == '<' || kind == '>') && in->ReadLengthPrefixed(&change->value) &&
         in->ReadVarint(&change->trimmed) && change->trimmed > 0;
}

}  // namespace

const EncodingLimits& CollectionOptions::Limits() const {
  static const EncodingLimits defaults;
  return limits != nullptr ? *limits : defaults;
}

std::string EncodeCount(uint64_t count) {
  std::string head;
  AppendVarint(&head, count);
  return head;
}

bool DecodeCount(std::string_view head, uint64_t* count) {
  ByteReader in(head);
  return in.ReadVarint(count) && in.empty();
}

std::unique_ptr<Collection> NewCollection(ObjectType type, const CollectionOptions& options) {
  switch (type) {
    case ObjectType::kHash:
      return std::make_unique<HashObject>();
    case ObjectType::kSet:
      return std::make_unique<SetObject>();
    case ObjectType::kList:
      return std::make_unique<ListObject>();
    case ObjectType::kSortedSet:
      return std::make_unique<SortedSetObject>();
    case ObjectType::kStream:
      return std::make_unique<StreamObject>(options);
    case ObjectType::kSharedLock:
      return std::make_unique<LockHolders>();
    default:
      CHECK_MSG(IsJournal(type), "a collection of a type that has no elements");
      return FindValueType(type)->make();
  }
}

void Collection::SetExpiry(std::string_view /*element*/, int64_t /*at_ms*/,
                           const CollectionOptions& /*options*/) {
  CHECK_MSG(false, "elements of this type don't expire");
}

void Collection::Trim(std::string_view /*first*/, std::string_view /*last*/) {
  CHECK_MSG(false, "a collection of this type isn't trimmed");
}

void Collection::SetExpiryIn(std::unique_ptr<ElementExpiries>* expiries, uint64_t hash_seed,
                             std::string_view element, int64_t at_ms) {
  if (at_ms != 0) {
    if (*expiries == nullptr) *expiries = std::make_unique<ElementExpiries>(hash_seed);
    (*expiries)->Set(element, at_ms);
  } else if (*expiries != nullptr) {
    (*expiries)->Remove(element);
    if ((*expiries)->size() == 0) expiries->reset();
  }
}

int64_t Collection::ExpiryOf(std::string_view element) const {
  const ElementExpiries* const times = expiries();
  return times == nullptr ? 0 : times->Of(element);
}

bool SomeExpire(ObjectType type, std::string_view head) {
  ElementsHead elements;
  return ElementsMayExpire(type) && DecodeElementsHead(head, &elements) && elements.expiring > 0;
}

Status CheckElement(ObjectType type, std::string_view element, std::string_view value) {
  if (!HasElements(type)) return Status::Corruption("an element of a value that has none");
  if (element.size() > UINT32_MAX || value.size() > UINT32_MAX) {
    return Status::Corruption("an element of 4 GiB or more");
  }
  if (type == ObjectType::kSet && !value.empty()) {
    return Status::Corruption("a member of a set with a value");
  }
  int64_t position;
  if (type == ObjectType::kList && !ListObject::DecodePosition(element, &position)) {
    return Status::Corruption("an item of a list without a position");
  }
  double score;
  if (type == ObjectType::kSortedSet && !SortedSetObject::DecodeScore(value, &score)) {
    return Status::Corruption("a member of a sorted set without a score");
  }
  if (type == ObjectType::kStream) return CheckStreamElement(element, value);
  uint32_t number;
  if (IsJournal(type) && !DecodeJournalElement(element, &number)) {
    return Status::Corruption("an element of a journal without a number");
  }
  LockHolder holder;
  if (type == ObjectType::kSharedLock && !DecodeHolder(element, value, &holder)) {
    return Status::Corruption("a damaged holder of a lock");
  }
  return Status::Ok();
}

Status CheckTrim(ObjectType type, std::string_view first, std::string_view last) {
  const auto is_bound = [type](std::string_view element) {
    int64_t position;
    if (type == ObjectType::kList) return ListObject::DecodePosition(element, &position);
    StreamElement entry;
    return type == ObjectType::kStream && DecodeStreamElement(element, &entry) &&
           entry.kind == StreamKind::kEntry;
  };
  if (is_bound(first) && is_bound(last) && first <= last) return Status::Ok();
  return Status::Corruption("a trim of elements that can't be");
}

Status CheckHead(ObjectType type, std::string_view head) {
  if (!HasElements(type)) return Status::Corruption("the head of a value that has no elements");
  StreamHead stream;
  ElementsHead elements;
  uint64_t count = 0;
  bool is_good;
  if (type == ObjectType::kStream) {
    is_good = DecodeStreamHead(head, &stream);
  } else if (ElementsMayExpire(type)) {
    is_good = DecodeElementsHead(head, &elements);
    count = elements.elements;
  } else if (IsJournal(type)) {
    is_good = JournalHead().Decode(head);
    count = 1;
  } else {
    is_good = DecodeCount(head, &count);
  }
  if (!is_good) return Status::Corruption("a collection with a damaged head");
  if (!MayBeEmpty(type) && count == 0) return Status::Corruption("a collection without elements");
  return Status::Ok();
}

void ElementChanges::Reserve(size_t elements, size_t bytes) {
  constexpr size_t kMostOverhead = 1 + 2 * 5;  // kind and two lengths
  bytes_.reserve(bytes_.size() + elements * kMostOverhead + bytes);
}

void ElementChanges::Put(std::string_view element, std::string_view value) {
  // Two lengths and a kind: a short item of a list needs no memory of its own.
  const size_t bytes = element.size() + value.size();
  if (bytes_.empty() && bytes + 3 > bytes_.capacity()) Reserve(1, bytes);
  AppendChange(&bytes_, {.element = element, .value = value});
}

void ElementChanges::SetExpiry(std::string_view element, int64_t at_ms) {
  AppendChange(&bytes_, {.element = element, .value = {}, .expire_at_ms = at_ms});
}

void ElementChanges::Delete(std::string_view element) {
  AppendChange(&bytes_, {.is_delete = true, .element = element, .value = {}});
}

void ElementChanges::Trim(bool is_back, std::string_view first, std::string_view last,
                          uint64_t count) {
  CHECK(count > 0);
  AppendChange(
      &bytes_,
      {.is_delete = true, .element = first, .value = last, .trimmed = count, .is_back = is_back});
}

void AppendChange(std::string* changes, const ElementChange& change) {
  if (change.trimmed > 0) {
    changes->push_back(change.is_back ? '>' : '<');
    AppendLengthPrefixed(changes, change.element);
    AppendLengthPrefixed(changes, change.value);
    return AppendVarint(changes, change.trimmed);
  }
  const bool sets_expiry = change.expire_at_ms.has_value();
  changes->push_back(sets_expiry ? 't' : change.is_delete ? '-' : '+');
  AppendLengthPrefixed(changes, change.element);
  if (sets_expiry) {
    CHECK(*change.expire_at_ms >= 0);
    AppendVarint(changes, static_cast<uint64_t>(*change.expire_at_ms));
  } else if (!change.is_delete) {
    AppendLengthPrefixed(changes, change.value);
  }
}

Status ForEachChange(std::string_view changes,
                     absl::FunctionRef<Status(const ElementChange&)> visit) {
  ByteReader in(changes);
  while (!in.empty()) {
    uint8_t kind;
    ElementChange change;
    if (!in.ReadByte(&kind) || !in.ReadLengthPrefixed(&change.element)) {
      return Status::Corruption("a change of an element is cut short");
    }
    if (!ReadRestOfChange(kind, &in, &change)) {
      return Status::Corruption("a damaged change of an element");
    }
    RETURN_IF_ERROR(visit(change));
  }
  return Status::Ok();
}

}  // namespace holdfast::data
