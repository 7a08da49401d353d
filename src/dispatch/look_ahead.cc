#include "dispatch/look_ahead.h"

#include <algorithm>
#include <array>

#include "engine/engine.h"
#include "resp/request_parser.h"

namespace holdfast::engine {
namespace {

constexpr size_t kKeysAhead = 16;
// A smaller table is in the cache anyway.
constexpr uint64_t kManyKeys = 4096;

}  // namespace

size_t LookAhead(const Client& client, std::string_view input) {
  const auto& partitions = client.core->partitions();
  const auto table_of = [&client](const auto& partition) -> const data::Table& {
    return partition->keyspace().Logical(client.db)->table;
  };
  const auto is_large = [&table_of](const auto& one) { return table_of(one).size() >= kManyKeys; };
  const auto first = std::find_if(partitions.begin(), partitions.end(), is_large);
  if (first == partitions.end()) return input.size();

  std::array<data::HashedKey, kKeysAhead> keys;
  auto end = keys.begin();
  std::string_view rest = input;
  for (std::string_view name; end != keys.end() && resp::SkipRequest(&rest, &name);) {
    *end++ = (*first)->keyspace().Hash(name);  // all have the same seed
  }
  const size_t seen = end == keys.end() ? input.size() - rest.size() : input.size();
  auto begin = keys.begin();
  for (auto partition = first; partition != partitions.end() && begin != end; ++partition) {
    if (!is_large(*partition)) continue;
    const auto next = std::partition(
        begin, end, [partition](const auto& key) { return (*partition)->Owns(key.slot); });
    table_of(*partition).Prefetch({begin, next});
    begin = next;
  }
  return seen;
}

}  // namespace holdfast::engine
