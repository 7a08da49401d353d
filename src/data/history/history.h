// What a partition knows of histories: the keys of a database with a common prefix, whose order and
// past are kept (docs/design.md#the-past-is-a-function-of-the-log).
//
// The table of histories is a part of the map of databases (data/store/record.h), and changes with
// it in all partitions at once. What changes every second is apart: the marks, which are the value
// of a key that the partition keeps for itself (kOwnDatabase).
//
//   table   count, each: id db length prefix keep-ms keep-bytes begin begin-ms opened
//           count, each: slot number                                               (varints)
//   marks   format(1) until count, each: id begin                                  (varints)
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"

namespace holdfast::data {

inline constexpr size_t kMaxHistories = 64;
inline constexpr size_t kMaxHistoryPrefix = 1024;
inline constexpr size_t kMaxHistoryValue = size_t{2} << 20;

// Whether all names that begin with this prefix are in one slot.
bool HasHashTag(std::string_view prefix);

struct History {
  uint32_t id = 0;  // names its records in this partition's store; never used again
  uint32_t db = 0;  // the number that SELECT takes
  std::string prefix;
  // Whether revisions are the numbers of its transactions: HasHashTag(prefix). Then only the
  // partition of its slot has keys, and only there `begin` means something.
  bool is_numbered = false;
  uint64_t keep_ms = 0;     // 0: there is no past, only the order of names
  uint64_t keep_bytes = 0;  // 0: no limit
  // What was current at this revision or later can be read, unless the marks say more.
  uint64_t begin = 0;
  int64_t begin_ms = 0;  // its time, since 1970
  // Not 0: keys that were there before are still being taken in, and nothing can be read. Tells
  // that HISTORY KEEP from others.
  uint64_t opened = 0;

  bool has_past() const { return keep_ms != 0; }
  bool Covers(uint32_t in_db, std::string_view name) const {
    return in_db == db && name.starts_with(prefix);
  }
  bool operator==(const History&) const = default;
};

struct HistoryTable {
  std::vector<History> all;  // in the same order in all partitions
  // By slot: the largest number that a history had which is dropped. The next one goes on above it.
  std::map<uint16_t, uint64_t> used_numbers;

  bool empty() const { return all.empty() && used_numbers.empty(); }
  // The history of a key, or of all keys with this prefix; null without one.
  const History* Of(uint32_t db, std::string_view name) const;
  bool HasAnyIn(uint32_t db) const;
  bool operator==(const HistoryTable&) const = default;
};
void AppendHistoryTable(std::string* out, const HistoryTable& table);
[[nodiscard]] bool ReadHistoryTable(ByteReader* in, HistoryTable* table);

struct HistoryMarks {
  // The next leader's revisions are above this one (docs/design.md#a-revision-is-closed-for-good).
  uint64_t until = 0;
  std::map<uint32_t, uint64_t> begins;  // by id

  uint64_t BeginOf(const History& history) const;
  std::string Encode() const;
  [[nodiscard]] bool Decode(std::string_view bytes);
};
// The name of their key in a partition with this first slot.
std::string MarksName(uint16_t first_slot);
bool IsMarksName(std::string_view name);

// Where a change stands in its history.
struct Stamp {
  uint64_t revision = 0;
  int64_t ms = 0;      // since 1970; never less than that of the change before it
  uint64_t bytes = 0;  // of all changes up to this one; only the store counts them
};

// The names from `from` on, and before `to`.
struct NameRange {
  std::string from;
  std::optional<std::string> to;  // none: up to the end

  static NameRange OfPrefix(std::string_view prefix);
  static NameRange OfName(std::string_view name);
  bool Has(std::string_view name) const { return name >= from && (!to || name < *to); }
};

}  // namespace holdfast::data
