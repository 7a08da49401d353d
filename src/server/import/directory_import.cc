#include "server/import/directory_import.h"

#include <absl/functional/function_ref.h>

#include <memory>
#include <utility>

#include "base/clock.h"
#include "offline/data_import.h"
#include "rdb/dump_read.h"
#include "search/index/schema.h"
#include "server/import/import_source.h"

namespace holdfast::server {
namespace {

using FilePart = ImportSource::Part;

// Reads the key's value. Its elements go to `take` whenever there is a megabyte of them, and only
// the last ones stay in `value`.
Status ReadInPortions(const data::RdbReader& part, data::DumpedValue* value,
                      absl::FunctionRef<void(const data::ElementChanges&)> take) {
  value->step = [value, &take] {
    constexpr size_t kPortionBytes = size_t{1} << 20;
    if (value->elements.bytes().size() >= kPortionBytes) take(std::exchange(value->elements, {}));
  };
  const Status read = data::ReadValue(part.type(), part.version(), part.value(), value);
  value->step = [] {};
  return read;
}

// A large collection is read twice. The first time shows that it is sound, and gives its head.
Status ImportKey(const data::RdbReader& part, int64_t now_ms, uint32_t databases,
                 offline::DataImport* import, ImportReport* report) {
  if (!IsWanted(part, now_ms, databases, report)) return Status::Ok();
  data::DumpedValue value;
  bool is_large = false;
  const Status read = ReadInPortions(part, &value, [&is_large](const auto&) { is_large = true; });
  if (!read.ok()) {
    report->LeftOut(read.message(), part.key());
    return Status::Ok();
  }
  report->Taken(value.type);
  if (import == nullptr) return Status::Ok();
  Status put = import->Put(part.database(), part.key(), value, part.expire_at_ms());
  if (!put.ok() || !is_large) return put;
  const auto put_more = [&](const data::ElementChanges& elements) {
    if (put.ok()) put = import->PutElements(elements);
  };
  RETURN_IF_ERROR(ReadInPortions(part, &value, put_more));
  return put;
}

void ImportIndexes(const data::DatabaseMap& map, uint32_t databases, offline::DataImport* import,
                   ImportReport* report) {
  NoteIndexesLeftOut(map, databases, report);
  for (uint32_t db = 0; db < databases; ++db) {
    for (const data::IndexDefinition& index : map.indexes[db]) {
      const std::string why = search::WhyInvalid(index.words);
      if (!why.empty()) report->LeftOut(why, index.name);
      if (why.empty() && import != nullptr) import->AddIndex(db, index);
    }
  }
}

// `import` is null in a rehearsal, also in the functions above.
Status ImportParts(const std::string& path, const engine::Config& config,
                   offline::DataImport* import, ImportReport* report) {
  ASSIGN_OR_RETURN(ImportSource source, ImportSource::Open(storage::PosixFileSystem(), path));
  const int64_t now_ms = SystemClock()->WallMs();
  const auto databases = static_cast<uint32_t>(config.databases);
  ImportProgress progress;
  uint64_t keys = 0;
  while (true) {
    ASSIGN_OR_RETURN(const FilePart part, source.Next());
    if (part == FilePart::kEnd) break;
    if (part == FilePart::kLibrary) {
      report->LeftOut("libraries of functions: load them with FUNCTION LOAD", {});
    }
    if (part == FilePart::kIndexes)
      ImportIndexes(source.part().indexes(), databases, import, report);
    if (part != FilePart::kKey) continue;
    RETURN_IF_ERROR(ImportKey(source.part(), now_ms, databases, import, report));
    progress.At(source.position(), source.size(), ++keys);
  }
  progress.End();
  return Status::Ok();
}

}  // namespace

Result<Survey> SurveyFile(const std::string& path, ImportReport* report) {
  ASSIGN_OR_RETURN(ImportSource source, ImportSource::Open(storage::PosixFileSystem(), path));
  Survey survey;
  // Older files don't say it themselves.
  const Result<bool> has_nodes =
      storage::PosixFileSystem()->Exists(storage::DirectoryOf(path) + "/nodes.conf");
  bool is_of_cluster = has_nodes.ok() && has_nodes.value();
  while (true) {
    ASSIGN_OR_RETURN(const FilePart part, source.Next());
    if (part == FilePart::kEnd) break;
    if (part == FilePart::kCommand) ++survey.commands;
    if (part == FilePart::kIndexes && !source.part().indexes().HasIndexes()) {
      report->LeftOut(
          "Redis's search indexes, which can't be read from a file: make them again with FT.CREATE",
          {});
    }
    if (part != FilePart::kKey) continue;
    ++survey.keys;
    const data::RdbReader& key = source.part();
    if (data::LosesElementTimes(key.type(), key.value()))
      report->LeftOut(kLostElementTimes, key.key());
    is_of_cluster |= key.is_of_cluster();
    if (key.database() < data::kLogicalDatabases) survey.databases |= uint32_t{1} << key.database();
  }
  survey.writer = source.writer();
  if (!source.losses().empty()) {
    report->LeftOut("what a backup has, but no snapshot file: " + source.losses() +
                        ". Their keys are plain strings and streams now",
                    {});
  }
  if (is_of_cluster) {
    report->LeftOut(
        "the other shards of a Redis Cluster: import the file of each primary with --to, or use "
        "--copy",
        {});
  }
  if (const uint64_t cut = source.cut_bytes(); cut > 0) {
    report->LeftOut(
        "a command at the end, of which only " + std::to_string(cut) + " bytes are there", {});
  }
  return survey;
}

Status ImportIntoDirectory(const std::string& path, const engine::Config& config,
                           ImportReport* report) {
  ASSIGN_OR_RETURN(const std::unique_ptr<offline::DataImport> import,
                   offline::DataImport::Begin(storage::PosixFileSystem(), config.dir,
                                              config.NewPartitions(), SystemClock()));
  RETURN_IF_ERROR(ImportParts(path, config, import.get(), report));
  return import->Finish();
}

Status RehearseImport(const std::string& path, const engine::Config& config, ImportReport* report) {
  return ImportParts(path, config, nullptr, report);
}

}  // namespace holdfast::server
