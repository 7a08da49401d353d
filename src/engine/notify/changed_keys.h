// The names of the keys that a leader's last entries have changed, for nodes that have no copy of
// the partition and whose clients cache keys (engine/notify/change_polls.h).
//
// They are kept only while such a node asks, and only the last megabyte of a partition. A node that
// asks for more hears that everything has changed.
//
// The thread that holds the core's turn lock.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/function_ref.h>

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "data/effect.h"
#include "partition/commit_listener.h"

namespace holdfast::engine {

class Partition;

// Shows the effects that caches have to hear of, each with its number in the entry. False: whole
// databases have changed.
bool ForEachChangedKey(std::string_view payload,
                       absl::FunctionRef<void(const data::Effect& effect, uint32_t number)> show);

// The answer to CLUSTER CHANGED, encoded by base/fields.h.
struct ChangedSince {
  struct Key {
    std::string name;
    uint64_t author_node = 0;  // see data::Author
    uint64_t author_client = 0;
    static auto Fields(auto& self) {
      return std::tie(self.name, self.author_node, self.author_client);
    }
  };
  uint64_t index = 0;  // of the last entry that it tells of
  bool everything = false;
  std::vector<Key> keys = {};
  uint32_t in_memory = 0;  // see data::DatabaseMap
  static auto Fields(auto& self) {
    return std::tie(self.index, self.everything, self.keys, self.in_memory);
  }
};

class ChangedKeys final : public CommitListener {
 public:
  // What has become final after the entry `index`. REQUIRES: the partition leads.
  ChangedSince Since(const Partition& partition, uint64_t index, int64_t now_ms);
  void Tick(int64_t now_ms);

  // ---- CommitListener
  void OnCommitted(const Committed& entry) override;
  bool HearsFirst() const override { return true; }
  bool NeedsOwner() const override { return false; }
  void OnReplaced(const data::Keyspace&) override { kept_.clear(); }

 private:
  struct Kept {
    uint64_t behind = 0;  // all changes behind this entry are here
    std::deque<std::pair<uint64_t, ChangedSince::Key>> keys;  // with their entries
    size_t bytes = 0;
    int64_t asked_ms = 0;
  };

  absl::flat_hash_map<uint32_t, Kept> kept_;  // by partition
};

}  // namespace holdfast::engine
