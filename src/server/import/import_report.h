// What an import has taken and left out, and how far it is, for people.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "data/objects/object.h"
#include "rdb/rdb_file.h"

namespace holdfast::server {

class ImportReport {
 public:
  void Taken(data::ObjectType type) { ++taken_[data::TypeName(type)]; }
  void TakenCommand() { ++commands_; }
  // `why` names the kind of thing in the plural or what it is; one example of each is kept.
  void LeftOut(const std::string& why, std::string_view example);

  // It isn't missed.
  void Expired() { ++expired_; }

  uint64_t taken() const;
  bool left_out() const { return !left_out_.empty(); }
  // "3 keys: 2 string, 1 hash", then a line for each reason.
  std::string Text() const;
  // Only these lines.
  std::string LeftOutText() const;

 private:
  struct Reason {
    uint64_t count = 0;
    std::string example;
  };
  std::map<std::string_view, uint64_t> taken_;
  uint64_t commands_ = 0;
  uint64_t expired_ = 0;
  std::map<std::string, Reason> left_out_;
};

// Whether the key that was read last is taken; notes it when it isn't, because it has expired, or
// because of its database.
[[nodiscard]] bool IsWanted(const data::RdbReader& part, int64_t now_ms, uint32_t databases,
                            ImportReport* report);
// Notes the indexes of the databases that a target with so many lacks.
void NoteIndexesLeftOut(const data::DatabaseMap& map, uint32_t databases, ImportReport* report);
// For a report: see data::LosesElementTimes.
inline constexpr const char* kLostElementTimes =
    "expiry times of members in KeyDB's sorted sets, which stay for good here";
// For a report: the databases that a target with so many lacks.
std::string MissingDatabases(uint32_t databases);

// Writes to standard error how far it is: every second on a terminal, elsewhere every ten.
class ImportProgress {
 public:
  ImportProgress();
  void At(uint64_t position, uint64_t size, uint64_t keys);
  void End() const;

 private:
  const bool is_terminal_;
  int64_t said_ms_;
  bool wrote_ = false;
};

}  // namespace holdfast::server
