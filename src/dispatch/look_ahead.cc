#include "dispatch/look_ahead.h"

#include <algorithm>
#include <array>
#include <span>

#include "base/numbers.h"
#include "engine/engine.h"
#include "request/once.h"
#include "resp/request_parser.h"

namespace holdfast::engine {
namespace {

constexpr size_t kRequestsAhead = 16;
constexpr size_t kRequestsOfQueue = 4;
// A smaller table is in the cache anyway.
constexpr uint64_t kManyKeys = 4096;

// Has each of the core's partitions fetch those of `keys` that it owns, if its `table_of` is large.
template <typename TableOf>
void PrefetchOwned(const Core& core, std::span<data::HashedKey> keys, const TableOf& table_of) {
  for (const auto& partition : core.partitions()) {
    if (keys.empty()) return;
    const data::Table& table = table_of(partition);
    if (table.size() < kManyKeys) continue;
    const auto others = std::partition(keys.begin(), keys.end(), [&partition](const auto& key) {
      return partition->Owns(key.slot);
    });
    table.Prefetch({keys.begin(), others});
    keys = {others, keys.end()};
  }
}

// Whether `words` begin a request with ONCE. Then `key` is the first argument of its command, and
// `once` has the name of the receipt, if that is the only key.
bool GuessOnce(Args words, uint32_t db, std::string_view* key, Once* once) {
  if (words[3].empty() || !EqualsIgnoreCase(words[0], "ONCE")) return false;
  OncePrefix prefix;
  if (!ParseOnce(words, &prefix).empty()) return false;
  *key = words[prefix.arguments + 1];
  OnceNamer namer(prefix);
  namer.AddKey(*key, db);
  return namer.Finish(once);
}

}  // namespace

size_t LookAhead(const Client& client, std::string_view input) {
  const auto& partitions = client.core->partitions();
  const auto table_of = [&client](const auto& partition) -> const data::Table& {
    return partition->keyspace().Logical(client.db)->table;
  };
  const auto is_large = [&table_of](const auto& one) { return table_of(one).size() >= kManyKeys; };
  const auto first = std::find_if(partitions.begin(), partitions.end(), is_large);
  if (first == partitions.end()) return input.size();
  const data::Keyspace& keyspace = (*first)->keyspace();  // all have the same seed

  std::array<data::HashedKey, kRequestsAhead> keys;
  std::array<data::HashedKey, kRequestsAhead> receipts;
  std::array<Once, kRequestsAhead> names;  // of the receipts
  std::array<std::string_view, 6> words;   // as far as the key in ONCE id PX ms command key
  size_t key_count = 0;
  size_t receipt_count = 0;
  size_t requests = 0;
  std::string_view rest = input;
  for (; requests < kRequestsAhead && resp::SkipRequest(&rest, words); ++requests) {
    std::string_view key = words[1];
    if (Once& once = names[receipt_count]; GuessOnce(words, client.db, &key, &once)) {
      receipts[receipt_count++] = keyspace.HashReceipt(once.Name());
    }
    if (key_count == 0 || keys[key_count - 1].key != key) keys[key_count++] = keyspace.Hash(key);
    // The pipeline of a queue names one key again and again. The rest is taken to be like that.
    if (requests + 1 == kRequestsOfQueue && key_count == 1 && receipt_count == 0) {
      return (input.size() - rest.size()) * (kRequestsAhead / kRequestsOfQueue);
    }
  }
  PrefetchOwned(*client.core, {keys.data(), key_count}, table_of);
  PrefetchOwned(*client.core, {receipts.data(), receipt_count},
                [](const auto& partition) -> const data::Table& {
                  return partition->keyspace().receipts()->table;
                });
  return requests == kRequestsAhead ? input.size() - rest.size() : input.size();
}

}  // namespace holdfast::engine
