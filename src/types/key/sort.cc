// SORT and SORT_RO.
#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/numbers.h"
#include "config/config.h"
#include "data/objects/hash_object.h"
#include "data/objects/sorted_set_object.h"
#include "partition/partition.h"
#include "types/lists.h"
#include "types/options.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using data::ObjectType;
using engine::ExecContext;
using engine::Key;

struct SortOptions {
  bool descending = false;
  bool alpha = false;
  int64_t skip = 0;
  int64_t count = -1;  // negative: all
  std::optional<std::string_view> by;
  std::vector<std::string_view> get;
  std::optional<std::string_view> store;

  // BY a pattern that names no key: the order stays as it is.
  bool keeps_order() const { return by.has_value() && by->find('*') == std::string_view::npos; }
};

// An element, and what it is sorted by.
struct Sortable {
  std::string element;
  double score = 0;                     // without ALPHA
  std::optional<std::string_view> key;  // ALPHA with BY: nullopt when there is no such key
  size_t position = 0;                  // before the sort
};

// The keys that a pattern names may be in other partitions, which can't be asked here.
bool CheckPattern(ExecContext& ctx, std::string_view pattern, std::string_view option) {
  if (pattern.find('*') == std::string_view::npos || ctx.OwnsNamesLike(pattern)) return true;
  ctx.Error("ERR " + std::string(option) + " option of SORT denied in cluster mode.");
  return false;
}

bool ParseSortOptions(ExecContext& ctx, bool may_store, SortOptions* options) {
  for (size_t i = 2; i < ctx.args.size(); ++i) {
    const std::string_view word = ctx.args[i];
    const size_t behind = ctx.args.size() - i - 1;
    if (EqualsIgnoreCase(word, "ASC")) {
      options->descending = false;
    } else if (EqualsIgnoreCase(word, "DESC")) {
      options->descending = true;
    } else if (EqualsIgnoreCase(word, "ALPHA")) {
      options->alpha = true;
    } else if (EqualsIgnoreCase(word, "LIMIT") && behind >= 2) {
      if (!ctx.ParseInt(i + 1, &options->skip) || !ctx.ParseInt(i + 2, &options->count)) {
        return false;
      }
      i += 2;
    } else if (may_store && EqualsIgnoreCase(word, "STORE") && behind >= 1) {
      options->store = ctx.args[++i];
    } else if (EqualsIgnoreCase(word, "BY") && behind >= 1) {
      options->by = ctx.args[++i];
      if (!CheckPattern(ctx, *options->by, "BY")) return false;
    } else if (EqualsIgnoreCase(word, "GET") && behind >= 1) {
      options->get.push_back(ctx.args[++i]);
      if (!CheckPattern(ctx, ctx.args[i], "GET")) return false;
    } else {
      ctx.Error(engine::kSyntaxError);
      return false;
    }
  }
  return true;
}

// What a pattern gives for an element: the element itself, the string of a key, or a field of a
// hash ("weight_*->field").
std::optional<std::string> LookUp(ExecContext& ctx, std::string_view pattern,
                                  std::string_view element) {
  if (pattern == "#") return std::string(element);
  const size_t star = pattern.find('*');
  if (star == std::string_view::npos) return std::nullopt;
  std::string_view tail = pattern.substr(star + 1);
  std::string_view field;
  const size_t arrow = tail.find("->");
  if (arrow != std::string_view::npos && arrow + 2 < tail.size()) {
    field = tail.substr(arrow + 2);
    tail = tail.substr(0, arrow);
  }
  std::string name(pattern.substr(0, star));
  name.append(element).append(tail);
  const Key key = ctx.FindForRead(name);
  if (field.empty()) {
    if (!key.Is(ObjectType::kString)) return std::nullopt;
    return std::string(key.object->value());
  }
  if (!key.Is(ObjectType::kHash)) return std::nullopt;
  const auto* hash = static_cast<const data::HashObject*>(key.object->collection());
  const std::optional<std::string_view> value = hash->Find(field);
  if (!value.has_value()) return std::nullopt;
  return std::string(*value);
}

// As strtod reads it, which takes blanks in front, and nothing for 0.
bool ParseScore(std::string_view text, double* score) {
  while (!text.empty() && std::string_view(" \t\n\v\f\r").find(text[0]) != text.npos) {
    text.remove_prefix(1);
  }
  *score = 0;
  return text.empty() || ParseDouble(text, score);
}

// The elements of the key, in its own order; those of a list or a sorted set backwards when that
// order is to stay and DESC asks for it.
std::vector<Sortable> ElementsOf(ExecContext& ctx, const Key& key, const SortOptions& options) {
  std::vector<Sortable> elements;
  if (!key) return elements;
  const data::Collection* collection = key.object->collection();
  elements.reserve(collection->size());
  const bool backwards = options.keeps_order() && options.descending;
  if (key.Is(ObjectType::kSortedSet)) {
    const auto* set = static_cast<const data::SortedSetObject*>(collection);
    set->Walk(backwards ? set->size() - 1 : 0, backwards, [&](const auto& member) {
      elements.push_back({.element = std::string(member.name), .score = 0, .key = {}});
      ctx.GiveWay();
      return true;
    });
    return elements;
  }
  const bool is_list = key.Is(ObjectType::kList);
  collection->ForEach([&](std::string_view element, std::string_view value) {
    ctx.GiveWay();
    elements.push_back({.element = std::string(is_list ? value : element), .score = 0, .key = {}});
  });
  if (backwards && is_list) std::reverse(elements.begin(), elements.end());
  return elements;
}

// Without ALPHA. False when an element's score isn't a number.
bool FindScores(ExecContext& ctx, const SortOptions& options, std::vector<Sortable>* elements) {
  for (Sortable& sortable : *elements) {
    ctx.GiveWay();
    std::optional<std::string> by = sortable.element;
    if (options.by.has_value()) by = LookUp(ctx, *options.by, sortable.element);
    if (by.has_value() && !ParseScore(*by, &sortable.score)) return false;
  }
  return true;
}

// ALPHA with BY. Returns what the keys point into. A list may have an element many times, whose
// key is copied once: so what is stored bounds the copies.
std::deque<std::string> FindSortKeys(ExecContext& ctx, std::string_view by,
                                     std::vector<Sortable>* elements) {
  std::deque<std::string> copies;
  absl::flat_hash_map<std::string_view, std::optional<std::string_view>> key_of(elements->size());
  for (Sortable& sortable : *elements) {
    ctx.GiveWay();
    const auto [known, is_new] = key_of.try_emplace(sortable.element);
    std::optional<std::string> found = is_new ? LookUp(ctx, by, sortable.element) : std::nullopt;
    if (found.has_value()) known->second = copies.emplace_back(std::move(*found));
    sortable.key = known->second;
  }
  return copies;
}

// Elements of the same score are in the order of their bytes.
bool ComesBefore(const SortOptions& options, const Sortable& a, const Sortable& b) {
  if (!options.alpha) return a.score != b.score ? a.score < b.score : a.element < b.element;
  return options.by.has_value() ? a.key < b.key : a.element < b.element;
}

// The part [first, end) of `size` elements that LIMIT leaves.
std::pair<size_t, size_t> PartOfSort(const SortOptions& options, size_t size) {
  const auto most = static_cast<int64_t>(size);
  const int64_t first = std::clamp<int64_t>(options.skip, 0, most);
  const int64_t count = options.count < 0 ? most : std::min(options.count, most);
  return {static_cast<size_t>(first), static_cast<size_t>(std::min(first + count, most))};
}

// What GET finds for each element, or the elements themselves.
void ReplyResults(ExecContext& ctx, const SortOptions& options,
                  std::span<const Sortable> elements) {
  ctx.reply.Array(elements.size() * std::max<size_t>(options.get.size(), 1));
  for (const Sortable& sortable : elements) {
    ctx.GiveWay();
    if (options.get.empty()) ctx.reply.Bulk(sortable.element);
    for (const std::string_view pattern : options.get) {
      // It may ask for the same value again and again.
      if (ctx.ReplyTooLong(UINT64_MAX)) return;
      const std::optional<std::string> found = LookUp(ctx, pattern, sortable.element);
      found.has_value() ? ctx.reply.Bulk(*found) : ctx.reply.Null();
    }
  }
}

// The same as items of a list. What is more than a request may change is left out, since it is
// refused anyway.
std::vector<std::string> ItemsToStore(ExecContext& ctx, const SortOptions& options,
                                      std::span<Sortable> elements) {
  constexpr uint64_t kLeastOverhead = 11;  // of an item's change: its kind, lengths and position
  const uint64_t most = ctx.most_changes();
  uint64_t bytes = 0;
  std::vector<std::string> items;
  const auto add = [&](std::string item) {
    bytes += item.size() + kLeastOverhead;
    items.push_back(std::move(item));
  };
  for (Sortable& sortable : elements) {
    ctx.GiveWay();
    for (const std::string_view pattern : options.get) {
      if (bytes > most) return items;
      add(LookUp(ctx, pattern, sortable.element).value_or(std::string()));
    }
    if (options.get.empty()) add(std::move(sortable.element));
  }
  return items;
}

void Store(ExecContext& ctx, std::string_view name, const std::vector<std::string>& items) {
  Key target = ctx.FindForWrite(name);
  if (!MayBeReplaced(ctx, target)) return;
  const std::vector<std::string_view> views(items.begin(), items.end());
  StoreList(ctx, &target, views, "sortstore");
  ctx.reply.Integer(static_cast<int64_t>(items.size()));
}

void SortKey(ExecContext& ctx, bool may_store) {
  SortOptions options;
  if (!ParseSortOptions(ctx, may_store, &options)) return;
  const Key key = ctx.FindForRead(ctx.args[1]);
  if (key && !key.Is(ObjectType::kList) && !key.Is(ObjectType::kSet) &&
      !key.Is(ObjectType::kSortedSet)) {
    ctx.Error(engine::kWrongType);
    return;
  }
  if (key && ctx.NeedsTime(key.object->collection()->size())) return;
  // A set has no order to keep: what is stored, or seen by a script, is sorted after all.
  if (options.keeps_order() && key.Is(ObjectType::kSet) &&
      (options.store.has_value() || ctx.caller.in_script)) {
    options.by.reset();
    options.alpha = true;
  }
  std::vector<Sortable> elements = ElementsOf(ctx, key, options);
  const auto [first, end] = PartOfSort(options, elements.size());
  if (!options.keeps_order()) {
    if (!options.alpha && !FindScores(ctx, options, &elements)) {
      ctx.Error("ERR One or more scores can't be converted into double");
      return;
    }
    for (size_t i = 0; i < elements.size(); ++i) elements[i].position = i;
    const bool may_tie = options.alpha && options.by.has_value();
    std::deque<std::string> keys;
    if (may_tie) keys = FindSortKeys(ctx, *options.by, &elements);
    // Only what is asked for has to be in order.
    const auto before = [&](const Sortable& a, const Sortable& b) {
      ctx.GiveWay();
      if (may_tie && a.key == b.key) return a.position < b.position;
      return options.descending ? ComesBefore(options, b, a) : ComesBefore(options, a, b);
    };
    std::partial_sort(elements.begin(), elements.begin() + static_cast<ptrdiff_t>(end),
                      elements.end(), before);
  }
  const std::span<Sortable> wanted = std::span(elements).subspan(first, end - first);
  if (options.store.has_value()) {
    Store(ctx, *options.store, ItemsToStore(ctx, options, wanted));
  } else {
    ReplyResults(ctx, options, wanted);
  }
}

void Sort(ExecContext& ctx) { SortKey(ctx, true); }
void SortRo(ExecContext& ctx) { SortKey(ctx, false); }

constexpr Row kSortRows[] = {
    Row("sort", Sort, -2, kWrite | kDenyOom | kMovableKeys, KeyAt(1, kKeyRo | kKeyAccess), "1.0.0",
        "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] "
        "[ALPHA] [STORE destination]",
        "Orders a collection by its elements or by other keys, and can store that",
        "O(N log N) for N elements")
        .MoreKeys(SortStoreKey(2, kKeyOw | kKeyUpdate))
        .ReadsOtherKeys()
        .Acl(kAclSet | kAclSortedSet | kAclList | kAclDangerous),
    Row("sort_ro", SortRo, -2, kReadonly | kMovableKeys, KeyAt(1, kKeyRo | kKeyAccess), "7.0.0",
        "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] "
        "[ALPHA]",
        "Orders a collection by its elements or by other keys", "O(N log N) for N elements")
        .ReadsOtherKeys()
        .Acl(kAclSet | kAclSortedSet | kAclList | kAclDangerous),
};

}  // namespace

Rows SortRows() { return kSortRows; }

}  // namespace holdfast::commands
