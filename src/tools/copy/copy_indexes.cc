#include "tools/copy/copy_indexes.h"

#include <cstdio>

#include "data/store/record.h"
#include "redis/index_requests.h"

namespace holdfast::server {
namespace {

// Returns why it can't be made, or nothing.
Result<std::string> CopyIndex(const std::string& name, redis::ServerClient* source,
                              redis::ServerClient* target) {
  const Result<resp::Reply> there = source->Ask({"FT.INFO", name});
  RETURN_IF_ERROR(there.status());
  if (there.value().is_error()) return there.value().string;
  const data::IndexDefinition wanted = redis::DefinitionFromInfo(name, there.value());
  const Result<resp::Reply> here = target->Ask({"FT.INFO", name});
  RETURN_IF_ERROR(here.status());
  data::IndexDefinitions known;
  if (!here.value().is_error()) {
    known.push_back(redis::DefinitionFromInfo(name, here.value()));
    if (known[0].words != wanted.words) {
      return std::string("the target has another one of this name. Drop that, and copy again");
    }
  }
  for (const auto& request : redis::IndexRequests(known, {wanted})) {
    if (request[0] == "FT.ALIASDEL") continue;
    const Result<resp::Reply> reply = target->Ask(request);
    RETURN_IF_ERROR(reply.status());
    if (reply.value().is_error()) return reply.value().string;
  }
  return std::string();
}

Result<bool> SelectIfThere(uint64_t database, redis::ServerClient* server) {
  const Result<resp::Reply> selected = server->Ask({"SELECT", std::to_string(database)});
  RETURN_IF_ERROR(selected.status());
  // Some servers have only the first, and no SELECT.
  return !selected.value().is_error() || database == 0;
}

Status CopyIndexesOf(uint64_t database, redis::ServerClient* source, redis::ServerClient* target,
                     ImportReport* report) {
  const Result<bool> source_has_it = SelectIfThere(database, source);
  if (!source_has_it.ok() || !source_has_it.value()) return source_has_it.status();
  const Result<bool> target_has_it = SelectIfThere(database, target);
  RETURN_IF_ERROR(target_has_it.status());
  const Result<resp::Reply> names = source->Ask({"FT._LIST"});
  RETURN_IF_ERROR(names.status());
  if (database == 0 && names.value().string.starts_with("NOPERM"))
    std::printf("Its indexes, if it has any, can't be read, and aren't copied: %s\n",
                names.value().string.c_str());
  for (const resp::Reply& name : names.value().elements) {
    const Result<std::string> fault =
        target_has_it.value() ? CopyIndex(name.string, source, target)
                              : "the target refuses SELECT " + std::to_string(database) +
                                    ". Check its option databases and the user's rights";
    RETURN_IF_ERROR(fault.status());
    if (!fault.value().empty()) report->LeftOut("indexes: " + fault.value(), name.string);
  }
  return Status::Ok();
}

}  // namespace

Status CopyIndexes(std::optional<uint64_t> only, redis::ServerClient* source,
                   redis::ServerClient* target, ImportReport* report) {
  for (uint64_t database = 0; database < data::kLogicalDatabases; ++database) {
    if (only.value_or(database) != database) continue;
    RETURN_IF_ERROR(CopyIndexesOf(database, source, target, report));
  }
  return Status::Ok();
}

}  // namespace holdfast::server
