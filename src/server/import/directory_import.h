// A snapshot file becomes the data directory of a new node: for `holdfast --import`, and for a
// first start (first_start.h). Blocks on the disk; one thread.
#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"
#include "config/config.h"
#include "server/import/import_report.h"

namespace holdfast::server {

// What is in a file, or in several.
struct Survey {
  uint64_t keys = 0;
  uint64_t commands = 0;
  uint32_t databases = 0;  // a bit for each that has keys
  std::string writer;      // see ImportSource
};
// Reads everything once, so that a damaged file changes nothing. `report` gets what no import of
// the file can take.
Result<Survey> SurveyFile(const std::string& path, ImportReport* report);

// Fills `config.dir`. REQUIRES: the survey has found no commands.
Status ImportIntoDirectory(const std::string& path, const engine::Config& config,
                           ImportReport* report);
// Makes the same report, and writes nothing.
Status RehearseImport(const std::string& path, const engine::Config& config, ImportReport* report);

}  // namespace holdfast::server
