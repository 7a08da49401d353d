// `holdfast --import-etcd HOST:PORT`: copies the keys and leases of an etcd that runs into the
// etcd-port of a running server, and its changes until Ctrl-C.
#pragma once

#include <optional>

namespace holdfast::server {

// Does what the command line asks for when it has --import-etcd; returns the exit code then: 0 when
// both sides are the same in the end, 2 when the etcd is still written to, 1 when it failed.
std::optional<int> RunEtcdImportTool(int argc, const char* const* argv);

}  // namespace holdfast::server
