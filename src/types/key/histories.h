// What commands on histories share. Loop thread of the core that runs the command.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "data/history/change.h"
#include "data/history/name_index.h"
#include "data/store/record.h"
#include "partition/context.h"

namespace holdfast::commands {

// What one partition has of a history.
struct HistoryPart {
  engine::Partition* partition = nullptr;
  const data::Database* database = nullptr;
  const data::NameIndex* index = nullptr;
};
using HistoryParts = std::vector<HistoryPart>;

// The parts that may have keys with this prefix. The reply depends on all that they have. None,
// with an error replied, unless there is a history for the prefix that can be read.
HistoryParts FindHistory(engine::ExecContext& ctx, std::string_view prefix);
// The revision of their last change.
uint64_t NewestOf(const HistoryParts& parts);
// A reply tells that keys are gone, so that has to be a change which it waits for.
void DeleteExpiredIn(engine::ExecContext& ctx, const HistoryParts& parts,
                     const data::NameRange& names);
// A key of a history as its last change has left it.
data::Change PresentKey(const data::Database& database, const data::Object& object);

// False, with an error replied, when the request has fewer partitions than all: then the node
// doesn't know yet that all members can run it on several.
[[nodiscard]] bool HasAllPartitions(engine::ExecContext& ctx);
// False, with an error replied, when the map can't name all its databases and histories anew. A
// number that is used twice would bring the dead records of its first use back.
[[nodiscard]] bool HasNumbersLeft(engine::ExecContext& ctx, const data::DatabaseMap& map);

}  // namespace holdfast::commands
