#include "tools/import/import_tool.h"

#include <absl/functional/function_ref.h>

#include <cstdio>
#include <cstdlib>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "offline/data_import.h"
#include "rdb/dump_read.h"
#include "search/index/schema.h"
#include "server/config_loader.h"
#include "tools/import/import_feed.h"
#include "tools/import/import_report.h"
#include "tools/import/import_source.h"
#include "tools/tool_flags.h"

namespace holdfast::server {
namespace {

using Part = ImportSource::Part;

struct ImportCall {
  std::string file;
  ImportTarget target;               // without an address: a new data directory
  std::vector<const char*> options;  // the server's
};

Result<ImportCall> ParseImportCall(int argc, const char* const* argv) {
  ImportCall call;
  bool is_remote = false;
  for (int i = 0; i < argc; ++i) {
    const std::string_view word(argv[i]);
    if (const auto file = ValueOf("--import", argc, argv, &i)) {
      call.file = *file;
    } else if (const auto address = ValueOf("--to", argc, argv, &i)) {
      call.target.address = *address;
      is_remote = true;
    } else if (const auto user = ValueOf("--user", argc, argv, &i)) {
      call.target.user = *user;
    } else if (word == "--replace") {
      call.target.replace = true;
    } else if (word == "--tls") {
      call.target.tls = true;
    } else {
      call.options.push_back(argv[i]);
    }
  }
  if (call.file.empty()) return Status::InvalidArgument("--import needs a file, such as dump.rdb");
  if (is_remote && call.target.address.empty()) {
    return Status::InvalidArgument("--to needs the address of a server, such as 127.0.0.1:6379");
  }
  if (!is_remote && (call.target.replace || call.target.tls || !call.target.user.empty())) {
    return Status::InvalidArgument("--replace, --tls and --user go with --to");
  }
  // Not by a flag, which others on this machine can read.
  if (const char* password = std::getenv("REDISCLI_AUTH")) call.target.password = password;
  return call;
}

// What is in a file, or in several.
struct Survey {
  uint64_t keys = 0;
  uint64_t commands = 0;
};

// Reads everything once, so that a damaged file changes nothing, and says what there is.
Result<Survey> Look(const std::string& path, ImportReport* report) {
  Result<ImportSource> source = ImportSource::Open(storage::PosixFileSystem(), path);
  RETURN_IF_ERROR(source.status());
  Survey survey;
  while (true) {
    const Result<Part> part = source.value().Next();
    RETURN_IF_ERROR(part.status());
    survey.keys += part.value() == Part::kKey ? 1 : 0;
    survey.commands += part.value() == Part::kCommand ? 1 : 0;
    if (part.value() == Part::kIndexes && !source.value().part().indexes().HasIndexes()) {
      std::puts(
          "Redis's search indexes can't be read from a file: make them again with FT.CREATE.");
    }
    if (part.value() == Part::kEnd) break;
  }
  const std::string& writer = source.value().writer();
  std::string text = path + ": " + std::to_string(survey.keys) + " keys";
  if (survey.commands > 0) text += " and " + std::to_string(survey.commands) + " commands";
  if (!writer.empty()) text += " of " + writer;
  std::puts(text.c_str());
  std::fflush(stdout);
  if (const uint64_t cut = source.value().cut_bytes(); cut > 0) {
    report->LeftOut(
        "a command at the end, of which only " + std::to_string(cut) + " bytes are there", {});
  }
  return survey;
}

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
      why.empty() ? import->AddIndex(db, index) : report->LeftOut(why, index.name);
    }
  }
}

Status ImportIntoDirectory(const std::string& path, const engine::Config& config,
                           ImportReport* report) {
  Result<std::unique_ptr<offline::DataImport>> import = offline::DataImport::Begin(
      storage::PosixFileSystem(), config.dir, config.NewPartitions(), SystemClock());
  RETURN_IF_ERROR(import.status());
  Result<ImportSource> source = ImportSource::Open(storage::PosixFileSystem(), path);
  RETURN_IF_ERROR(source.status());
  const int64_t now_ms = SystemClock()->WallMs();
  const auto databases = static_cast<uint32_t>(config.databases);
  ImportProgress progress;
  uint64_t keys = 0;
  while (true) {
    const Result<Part> part = source.value().Next();
    RETURN_IF_ERROR(part.status());
    if (part.value() == Part::kEnd) break;
    if (part.value() == Part::kLibrary) {
      report->LeftOut("libraries of functions: load them with FUNCTION LOAD", {});
    }
    if (part.value() == Part::kIndexes)
      ImportIndexes(source.value().part().indexes(), databases, import.value().get(), report);
    if (part.value() != Part::kKey) continue;
    RETURN_IF_ERROR(
        ImportKey(source.value().part(), now_ms, databases, import.value().get(), report));
    progress.At(source.value().position(), source.value().size(), ++keys);
  }
  progress.End();
  return import.value()->Finish();
}

Status Import(const ImportCall& call, const char* const* environment, ImportReport* report) {
  const Result<LoadedConfig> loaded =
      LoadConfig(static_cast<int>(call.options.size()), call.options.data(), environment);
  RETURN_IF_ERROR(loaded.status());
  const engine::Config& config = loaded.value().config;
  const Result<Survey> survey = Look(call.file, report);
  RETURN_IF_ERROR(survey.status());
  if (survey.value().commands > 0 && call.target.address.empty()) {
    return Status::InvalidArgument(
        "an append-only file has commands, which need a server: start the node, and name it by "
        "--to");
  }
  if (call.target.address.empty()) return ImportIntoDirectory(call.file, config, report);
  ImportTarget target = call.target;
  target.empty = survey.value().commands > 0;
  return ImportIntoServer(call.file, target, config, report);
}

}  // namespace

std::optional<int> RunImportTool(int argc, const char* const* argv,
                                 const char* const* environment) {
  bool named = false;
  for (const std::string_view word : std::vector<std::string_view>(argv, argv + argc)) {
    named |= word == "--import" || word.starts_with("--import=");
  }
  if (!named) return std::nullopt;
  SetLogLevel(LogLevel::kWarning);
  ReturnMemoryInBackground();
  const Result<ImportCall> call = ParseImportCall(argc, argv);
  Status status = call.status();
  ImportReport report;
  if (status.ok()) status = Import(call.value(), environment, &report);
  if (!status.ok()) {
    std::fprintf(stderr, "holdfast: %s\n", status.message().c_str());
    return 1;
  }
  std::fputs(report.Text().c_str(), stdout);
  return report.left_out() ? 2 : 0;
}

}  // namespace holdfast::server
