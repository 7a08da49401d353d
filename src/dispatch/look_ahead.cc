#include "dispatch/look_ahead.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/numbers.h"
#include "data/objects/collection.h"
#include "data/objects/element_table.h"
#include "dispatch/dispatcher.h"
#include "engine/engine.h"
#include "request/once.h"

namespace holdfast::engine {
namespace {

// A smaller table is in the cache anyway.
constexpr uint64_t kManyKeys = 4096;

const data::Table& KeysIn(const Partition& partition, uint32_t db) {
  return partition.keyspace().Logical(db)->table;
}

bool HasManyKeys(const CoreState& core, uint32_t db) {
  return std::ranges::any_of(core.partitions(), [db](const auto& partition) {
    return KeysIn(*partition, db).size() >= kManyKeys;
  });
}

// Has each of the core's partitions fetch those of `keys` that it owns, if its `table_of` is large.
template <typename TableOf>
void PrefetchOwned(const CoreState& core, std::span<data::HashedKey> keys,
                   const TableOf& table_of) {
  for (const auto& partition : core.partitions()) {
    if (keys.empty()) return;
    const data::Table& table = table_of(*partition);
    if (table.size() < kManyKeys) continue;
    const auto others = std::partition(keys.begin(), keys.end(), [&partition](const auto& key) {
      return partition->Owns(key.slot);
    });
    table.Prefetch({keys.begin(), others});
    keys = {others, keys.end()};
  }
}

// Whether the request has ONCE in front of a command with an argument, which is taken for its key.
bool HasOnceAndKey(Args args, OncePrefix* prefix) {
  return args.size() >= 4 && EqualsIgnoreCase(args[0], "ONCE") && ParseOnce(args, prefix).empty() &&
         prefix->arguments + 1 < args.size();
}

std::string_view GuessKey(Args args) {
  OncePrefix prefix;
  if (HasOnceAndKey(args, &prefix)) return args[prefix.arguments + 1];
  return args.size() < 2 ? std::string_view() : args[1];
}

// As ==, but without a call: names are short, and keys mostly differ at their ends.
bool IsSameName(std::string_view a, std::string_view b) {
  return a.size() == b.size() && std::equal(a.rbegin(), a.rend(), b.rbegin());
}

}  // namespace

inline void LookAhead::Examine(Parsed* request, const Parsed* previous) const {
  const Args args = request->args;
  const Engine& engine = client_.core->engine();
  const Command* command = nullptr;
  if (previous != nullptr && IsSameName(previous->args[0], args[0])) {
    command = previous->simple;
  } else {
    command = engine.commands().Find(args[0]);
    if (command != nullptr && !MayBeSimple(*command)) command = nullptr;
  }
  const bool is_simple = command != nullptr && IsSimple(*command, args);
  request->simple = is_simple ? command : nullptr;
  const std::string_view key = is_simple ? args[1] : GuessKey(args);
  // The pipeline of a queue or a hash names one key again and again.
  if (previous != nullptr && IsSameName(previous->key.key, key)) {
    request->key = {key, previous->key.hash, previous->key.slot};
  } else {
    request->key = data::HashKey(key, engine.identity().hash_seed);
  }
}

void LookAhead::Read(std::string_view input, const resp::ParserLimits& limits) {
  CHECK(empty() && limits.authenticated);
  input = input.substr(0, kMostBytes);
  std::span<std::string_view> room(arguments_);
  const Parsed* previous = nullptr;
  bool has_others = false;  // than simple ones
  size_t count = 0;
  while (count < kMostRequests && !input.empty()) {
    const size_t before = input.size();
    const Args args = resp::TakePlainRequest(&input, limits, room);
    if (args.empty()) break;
    room = room.subspan(args.size());
    Parsed& request = requests_[count++];
    request.args = args;
    request.bytes = before - input.size();
    Examine(&request, previous);
    previous = request.simple == nullptr ? nullptr : &request;
    if (previous != nullptr || std::exchange(has_others, true)) continue;
    // It may hold its client, and then the rest was read in vain.
    if (!HasManyKeys(*client_.core, client_.db)) break;
  }
  next_ = 0;
  end_ = count;
  fetched_cores_ = 0;
  Prefetch(*client_.core);
  if (has_others && count > 1) PrefetchReceipts();
}

void LookAhead::Prefetch(const CoreState& core) {
  const uint64_t bit = uint64_t{1} << core.number() % 64;
  if (end_ - next_ < 2 || (fetched_cores_ & bit) != 0) return;
  fetched_cores_ |= bit;
  std::array<data::HashedKey, kMostRequests> keys;
  size_t count = 0;
  for (size_t first = next_, next = 0; first < end_; first = next) {
    const data::HashedKey& key = requests_[first].key;
    keys[count++] = key;
    next = first + 1;
    while (next < end_ && requests_[next].key.hash == key.hash) ++next;
    if (next - first > 1) PrefetchElements(core, {&requests_[first], next - first});
  }
  PrefetchOwned(core, {keys.data(), count},
                [this](const Partition& partition) -> const data::Table& {
                  return KeysIn(partition, client_.db);
                });
}

void LookAhead::PrefetchElements(const CoreState& core, std::span<const Parsed> requests) const {
  std::array<std::string_view, kMostRequests> elements;
  size_t count = 0;
  for (const Parsed& request : requests) {
    if (request.simple == nullptr || request.args.size() < 3) continue;
    // One of each request's elements. The last argument is one even behind a score.
    if (request.simple->elements == ElementUse::kNamedInPairs) elements[count++] = request.args[2];
    if (request.simple->elements == ElementUse::kNamed) elements[count++] = request.args.back();
  }
  if (count < 2) return;
  const data::HashedKey& key = requests.front().key;
  const Partition* const partition = core.FindPartition(core.engine().map().OfSlot(key.slot).id);
  if (partition == nullptr || !KeysIn(*partition, client_.db).HasSlot(key.slot)) return;
  const data::Object* const object = KeysIn(*partition, client_.db).Find(key);
  const data::Collection* const collection = object == nullptr ? nullptr : object->collection();
  const data::ElementTable* const table =
      collection == nullptr ? nullptr : collection->element_table();
  if (table != nullptr && table->size() >= kManyKeys) table->Prefetch({elements.data(), count});
}

void LookAhead::PrefetchReceipts() const {
  const CoreState& core = *client_.core;
  std::array<data::HashedKey, kMostRequests> receipts;
  std::array<Once, kMostRequests> names;
  size_t count = 0;
  for (size_t i = next_; i < end_; ++i) {
    OncePrefix prefix;
    if (!HasOnceAndKey(requests_[i].args, &prefix)) continue;
    OnceNamer namer(prefix);
    namer.AddKey(requests_[i].key.key, client_.db);
    if (!namer.Finish(&names[count])) continue;
    receipts[count] =
        data::HashReceiptName(names[count].Name(), core.engine().identity().hash_seed);
    ++count;
  }
  PrefetchOwned(core, {receipts.data(), count},
                [](const Partition& partition) -> const data::Table& {
                  return partition.keyspace().receipts()->table;
                });
}

}  // namespace holdfast::engine
