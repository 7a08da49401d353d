#include "dispatch/destination.h"

#include <algorithm>

#include "data/history.h"
#include "engine/engine.h"

namespace holdfast::engine {

Destination FindDestination(const Engine& engine, const Command& command, Args args,
                            std::vector<int>* positions) {
  const SlotMap& map = engine.map();
  Destination where;
  if (!map.is_divided()) {
    where.of_keys.push_back(map.first().id);
    return where;
  }
  positions->clear();
  where.any_key = command.route == Route::kEveryPartition || command.route == Route::kByCursor ||
                  (command.names_prefix() && UsesOtherKeys(command, args));
  if (where.any_key || !FindKeys(command, args, positions)) return where;
  for (const int i : *positions) {
    const uint32_t id = map.OfKey(args[static_cast<size_t>(i)]).id;
    if (where.of_keys.empty() || where.of_keys.back() < id) {
      where.of_keys.push_back(id);
      continue;
    }
    const auto behind = std::lower_bound(where.of_keys.begin(), where.of_keys.end(), id);
    if (*behind != id) where.of_keys.insert(behind, id);
  }
  // A script that has several partitions may want them all, and so may one that did before.
  where.any_key = RunsScript(command)
                      ? where.of_keys.size() > 1 || engine.wide_scripts().Has(args[1])
                      : UsesOtherKeys(command, args);
  return where;
}

bool UsesOtherKeys(const Command& command, Args args) {
  if (command.needs_every_partition) return true;
  if (command.names_prefix()) return args.size() < 2 || !data::HasHashTag(args[1]);
  const auto is_pattern = [](std::string_view arg) {
    return arg.find('*') != std::string_view::npos;
  };
  return command.reads_other_keys && args.size() > 2 &&
         std::any_of(args.begin() + 2, args.end(), is_pattern);
}

}  // namespace holdfast::engine
