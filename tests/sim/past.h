// What the final entries have changed in histories, as plain lists, and what a reader has to see of
// that. It shares no code with the server's readers.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "data/history/change.h"
#include "data/history/history.h"
#include "data/keyspace.h"
#include "report.h"

namespace holdfast::sim {

// The database of the histories. Nothing flushes it.
inline constexpr uint32_t kHistoryDb = 5;

// A change as a reader gets it, in one line. `previous` may be null.
std::string LineOf(const data::Change& change, const data::Change* previous);

class Past {
 public:
  explicit Past(Report* report) : report_(report) {}

  // What is final of the partition's next entry. `before`: the largest revision in front of it.
  // `keyspace` has it applied.
  void Take(uint32_t partition, std::string_view payload, uint64_t before,
            const data::Keyspace& keyspace);
  // The changes make exactly the keys that the partition has in histories that are ready.
  void CompareKeys(uint32_t partition, const data::Keyspace& keyspace) const;

  // Lines, as data::ReadKeys and data::ReadChanges have to visit them.
  std::vector<std::string> KeysAsOf(const data::NameRange& names, uint64_t revision) const;
  std::vector<std::string> Changes(const data::NameRange& names, uint64_t after, uint64_t until,
                                   bool with_previous) const;
  // The revision of the first change that gave the key this value.
  std::optional<uint64_t> RevisionOf(const std::string& name, std::string_view value) const;

 private:
  struct Written {
    data::Change change;  // without name and value
    std::string value;
    uint32_t partition = 0;
    uint64_t order = 0;  // of its transaction's first change of this name

    data::Change Of(std::string_view name) const;
  };

  void Add(uint32_t partition, const data::Effect& effect);

  Report* const report_;
  std::map<std::string, std::vector<Written>> by_name_;        // one for each transaction
  std::map<std::pair<uint32_t, std::string>, uint64_t> last_;  // by partition and prefix
  uint64_t added_ = 0;
};

}  // namespace holdfast::sim
