// Flags of the tools that talk to a server: `holdfast --import` and others.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "config/config.h"
#include "net/tls.h"
#include "redis/server_client.h"

namespace holdfast::server {

// The value of a flag, which stands behind it or behind its '='; nullopt for another word.
std::optional<std::string> ValueOf(std::string_view flag, int argc, const char* const* argv,
                                   int* i);

// The same for a flag that takes all words up to the next flag. Blanks and commas separate, too.
std::optional<std::vector<std::string>> ValuesOf(std::string_view flag, int argc,
                                                 const char* const* argv, int* i);

// The value of --sequence-leap: how many numbers of each sequence are left out.
Status ParseSequenceLeap(std::string_view text, uint64_t* leap);

// Where the server that these options start is reached from its own machine: a loopback address if
// there is any, since protected-mode refuses others.
std::string AddressOf(const engine::Config& config);

// For a server that has to show a certificate of the options' CA, for the host of `address`. Null
// unless `tls`.
Result<std::unique_ptr<net::TlsStream>> DialWithTls(bool tls, const std::string& address,
                                                    const engine::Config& config);
// ServerClient::Connect with DialWithTls.
Result<std::unique_ptr<redis::ServerClient>> ConnectTool(net::EventLoop* loop,
                                                         const redis::ServerLogin& login, bool tls,
                                                         const engine::Config& config);

}  // namespace holdfast::server
