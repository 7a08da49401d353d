#include "tools/tool_flags.h"

#include <netinet/in.h>

#include <algorithm>
#include <iterator>
#include <sstream>
#include <vector>

#include "base/numbers.h"
#include "net/address.h"
#include "server/certificates.h"

namespace holdfast::server {
namespace {

// Where to reach a server that listens on `host` from its own machine.
std::string OwnAddress(const std::string& host) {
  const Result<net::Address> address = net::ParseHost(host);
  if (!address.ok()) return host;  // a name
  if (address.value().family() == AF_INET6) {
    const auto* v6 = reinterpret_cast<const sockaddr_in6*>(address.value().get());
    return IN6_IS_ADDR_UNSPECIFIED(&v6->sin6_addr) ? "::1" : host;
  }
  const auto* v4 = reinterpret_cast<const sockaddr_in*>(address.value().get());
  return v4->sin_addr.s_addr == htonl(INADDR_ANY) ? "127.0.0.1" : host;
}

}  // namespace

std::optional<std::string> ValueOf(std::string_view flag, int argc, const char* const* argv,
                                   int* i) {
  const std::string_view word(argv[*i]);
  if (word == flag) return *i + 1 < argc ? argv[++*i] : "";
  if (!word.starts_with(flag) || word[flag.size()] != '=') return std::nullopt;
  return std::string(word.substr(flag.size() + 1));
}

std::optional<std::vector<std::string>> ValuesOf(std::string_view flag, int argc,
                                                 const char* const* argv, int* i) {
  std::optional<std::string> words = argv[*i] == flag ? "" : ValueOf(flag, argc, argv, i);
  if (!words.has_value()) return std::nullopt;
  while (*i + 1 < argc && argv[*i + 1][0] != '-') words->append(" ").append(argv[++*i]);
  std::ranges::replace(*words, ',', ' ');
  std::istringstream in(*words);
  return std::vector<std::string>(std::istream_iterator<std::string>(in), {});
}

Status ParseSequenceLeap(std::string_view text, uint64_t* leap) {
  if (ParseUint64(text, leap) && *leap <= INT64_MAX) return Status::Ok();
  return Status::InvalidArgument(
      "flag --sequence-leap: how many numbers of each sequence are left out? '" +
      std::string(text) + "' is no such number");
}

std::string AddressOf(const engine::Config& config) {
  if (!config.HasClientPort() && !config.unixsocket.empty())
    return net::AsSocketPath(config.unixsocket);
  std::vector<std::string> hosts;
  for (const std::string& host : config.bind) hosts.push_back(OwnAddress(host));
  const auto local = std::find_if(hosts.begin(), hosts.end(), [](const std::string& host) {
    return host.starts_with("127.") || host == "::1" || host == "localhost";
  });
  const std::string& host = local == hosts.end() ? hosts.front() : *local;
  return net::JoinAddress(host, config.port != 0 ? config.port : config.tls_port);
}

Result<std::unique_ptr<net::TlsStream>> DialWithTls(bool tls, const std::string& address,
                                                    const engine::Config& config) {
  if (!tls) return std::unique_ptr<net::TlsStream>();
  if (config.tls_cert_file.empty() || config.tls_key_file.empty() ||
      (config.tls_ca_cert_file.empty() && config.tls_ca_cert_dir.empty())) {
    return Status::InvalidArgument(
        "--tls needs a certificate: name it by --tls-cert-file, --tls-key-file and "
        "--tls-ca-cert-file, or the server's configuration file");
  }
  if (net::IsSocketPath(address)) {
    return Status::InvalidArgument("a Unix socket isn't encrypted: leave --tls out");
  }
  ASSIGN_OR_RETURN(const net::HostPort server, net::SplitAddress(address));
  return net::TlsContext::DialServer(TlsOptionsOf(config), server.host, {.own_ca_only = true});
}

Result<std::unique_ptr<redis::ServerClient>> ConnectTool(net::EventLoop* loop,
                                                         const redis::ServerLogin& login, bool tls,
                                                         const engine::Config& config) {
  Result<std::unique_ptr<net::TlsStream>> dialed = DialWithTls(tls, login.address, config);
  RETURN_IF_ERROR(dialed.status());
  return redis::ServerClient::Connect(loop, login, std::move(dialed).value());
}

}  // namespace holdfast::server
