#include "partition/txn/copies.h"

#include <algorithm>
#include <string_view>

#include "data/objects/element_expiries.h"
#include "data/objects/hash_object.h"
#include "data/objects/list_object.h"
#include "data/objects/set_object.h"
#include "data/objects/sorted_set_object.h"

namespace holdfast::engine {
namespace {

constexpr size_t kMostCopiedWhole = size_t{8} << 10;

// An element may be put twice.
class PartialCopy {
 public:
  PartialCopy(const KeyPart& part, size_t most_bytes) : part_(part), most_bytes_(most_bytes) {}

  void Add(const data::ListObject& list) {
    AddEnds(list, part_.ends, [this](const data::ListObject::Item& item) {
      Put(data::ListObject::EncodePosition(item.position), item.value);
    });
  }

  void Add(const data::SortedSetObject& set) {
    const auto put = [this](const data::SortedSetObject::Member& member) {
      Put(member.name, data::SortedSetObject::EncodeScore(member.score));
    };
    if (part_.ends > 0) {
      // The named members may be those at an end, and may leave it.
      AddEnds(set, part_.ends + part_.elements.size(), put);
    } else {
      set.Walk(0, /*backwards=*/false, [&](const auto& member) {
        put(member);
        return IsNamed(member.name);
      });
    }
    for (const std::string& name : part_.elements) {
      if (const std::optional<double> score = set.Score(name)) put({name, *score});
    }
  }

  void Add(const data::HashObject& hash) {
    for (const std::string& field : part_.elements) {
      if (const std::optional<std::string_view> value = hash.Find(field)) Put(field, *value);
    }
    AddUnnamed(hash);
  }

  void Add(const data::SetObject& set) {
    for (const std::string& member : part_.elements) {
      if (set.Contains(member)) Put(member, {});
    }
    AddUnnamed(set);
  }

  std::optional<std::string> Take() const {
    return is_too_large_ ? std::nullopt : std::optional<std::string>(changes_.bytes());
  }

 private:
  bool IsNamed(std::string_view element) const {
    return std::binary_search(part_.elements.begin(), part_.elements.end(), element);
  }

  void Put(std::string_view element, std::string_view value) {
    is_too_large_ |= changes_.bytes().size() + element.size() + value.size() > most_bytes_;
    if (!is_too_large_) changes_.Put(element, value);
  }

  // One more than `used` from each end.
  void AddEnds(const auto& collection, uint64_t used, const auto& put) {
    uint64_t uncopied = collection.size();
    for (const bool backwards : {false, true}) {
      uint64_t left = std::min(used + 1, uncopied);
      if (left == 0) return;
      uncopied -= left;
      collection.Walk(backwards ? collection.size() - 1 : 0, backwards, [&](const auto& element) {
        put(element);
        return --left > 0;
      });
    }
  }

  void AddUnnamed(const auto& collection) {
    bool is_added = false;
    uint64_t cursor = 0;
    do {
      cursor = collection.Scan(cursor, 1, [&](std::string_view element, auto... value) {
        if (is_added || IsNamed(element)) return;
        Put(element, std::string_view(value...));
        is_added = true;
      });
    } while (cursor != 0 && !is_added);
  }

  const KeyPart& part_;
  const size_t most_bytes_;
  data::ElementChanges changes_;
  bool is_too_large_ = false;
};

}  // namespace

std::string CopyElements(const data::Collection& collection) {
  data::ElementChanges changes;
  collection.ForEach([&changes](std::string_view element, std::string_view value) {
    changes.Put(element, value);
  });
  if (const data::ElementExpiries* const expiries = collection.expiries()) {
    expiries->VisitUntil(INT64_MAX, [&changes](std::string_view element, int64_t at_ms) {
      changes.SetExpiry(element, at_ms);
      return true;
    });
  }
  return std::string(changes.bytes());
}

// The head of these is the number of elements. Any other depends on all elements.
bool HasPartialCopies(const data::Object& object) {
  using Type = data::ObjectType;
  const Type type = object.type();
  if (data::MiddleOf(object) != nullptr) return true;
  return (type == Type::kList || type == Type::kSortedSet || type == Type::kHash ||
          type == Type::kSet) &&
         object.collection()->expiries() == nullptr &&
         object.collection()->MemoryBytes() > kMostCopiedWhole;
}

std::optional<std::string> CopyPart(const data::Object& object, const KeyPart& part,
                                    size_t most_bytes) {
  PartialCopy copy(part, most_bytes);
  const data::Collection& collection = *object.collection();
  if (object.type() == data::ObjectType::kList) {
    copy.Add(static_cast<const data::ListObject&>(collection));
  } else if (object.type() == data::ObjectType::kSortedSet) {
    copy.Add(static_cast<const data::SortedSetObject&>(collection));
  } else if (object.type() == data::ObjectType::kHash) {
    copy.Add(static_cast<const data::HashObject&>(collection));
  } else {
    copy.Add(static_cast<const data::SetObject&>(collection));
  }
  return copy.Take();
}

}  // namespace holdfast::engine
