// Sends a snapshot's keys to a running server, by RESTORE.
#pragma once

#include <string>

#include "base/status.h"
#include "config/config.h"
#include "server/import/import_report.h"

namespace holdfast::server {

struct ImportTarget {
  std::string address;  // host:port
  std::string user;     // empty: the default one
  std::string password;
  bool tls = false;      // with the certificates of the configuration
  bool replace = false;  // keys that are there already
  bool empty = false;    // it has to be: commands would change what is there
};

// Blocks until the server has answered for every key of the file. After an error the keys that were
// answered for are there.
Status ImportIntoServer(const std::string& file, const ImportTarget& target,
                        const engine::Config& config, ImportReport* report);

}  // namespace holdfast::server
