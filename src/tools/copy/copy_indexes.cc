#include "tools/copy/copy_indexes.h"

#include "data/store/record.h"
#include "redis/index_requests.h"

namespace holdfast::server {
namespace {

Status CopyIndexesOf(uint64_t database, redis::ServerClient* source, redis::ServerClient* target,
                     absl::FunctionRef<void(const std::string&)> say) {
  for (redis::ServerClient* const side : {source, target}) {
    const Result<resp::Reply> selected = side->Ask({"SELECT", std::to_string(database)});
    RETURN_IF_ERROR(selected.status());
    // Some servers have only the first, and no SELECT.
    if (selected.value().is_error() && database != 0) return Status::Ok();
  }
  const Result<resp::Reply> names = source->Ask({"FT._LIST"});
  RETURN_IF_ERROR(names.status());
  if (database == 0 && names.value().string.starts_with("NOPERM"))
    say("Its indexes can't be read, and aren't copied: " + names.value().string);
  for (const resp::Reply& name : names.value().elements) {
    Result<resp::Reply> reply = source->Ask({"FT.INFO", name.string});
    RETURN_IF_ERROR(reply.status());
    for (const auto& request :
         redis::IndexRequests({}, {redis::DefinitionFromInfo(name.string, reply.value())})) {
      if (reply.value().is_error()) break;
      reply = target->Ask(request);
      RETURN_IF_ERROR(reply.status());
    }
    if (reply.value().is_error() && reply.value().string != "Index already exists") {
      say("The index " + name.string + " isn't copied: " + reply.value().string);
    }
  }
  return Status::Ok();
}

}  // namespace

Status CopyIndexes(std::optional<uint64_t> only, redis::ServerClient* source,
                   redis::ServerClient* target, absl::FunctionRef<void(const std::string&)> say) {
  for (uint64_t database = 0; database < data::kLogicalDatabases; ++database) {
    if (only.value_or(database) != database) continue;
    RETURN_IF_ERROR(CopyIndexesOf(database, source, target, say));
  }
  return Status::Ok();
}

}  // namespace holdfast::server
