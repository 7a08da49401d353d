// `holdfast --backup host:port DIR` and `holdfast --restore DIR`; with `-` for DIR, through a pipe.
#pragma once

#include <optional>

namespace holdfast::server {

// Runs the tool that the command line names and returns the process's exit code: 0 when it has done
// what was asked, 2 when the log was damaged, so that changes may be missing, 1 when it failed.
// nullopt when none is named. The result goes to standard output unless the backup does, an error
// as one line to standard error.
std::optional<int> RunBackupTool(int argc, const char* const* argv, const char* const* environment);

}  // namespace holdfast::server
