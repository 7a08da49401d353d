#include "config/tls_options.h"

#include <algorithm>

namespace holdfast::engine {
namespace {

net::TlsAuth TlsAuthOf(TlsAuthClients option) {
  switch (option) {
    case TlsAuthClients::kNo:
      return net::TlsAuth::kNo;
    case TlsAuthClients::kOptional:
      return net::TlsAuth::kOptional;
    case TlsAuthClients::kYes:
      break;
  }
  return net::TlsAuth::kYes;
}

}  // namespace

net::TlsOptions TlsOptionsOf(const Config& config) {
  net::TlsOptions options;
  options.cert_file = config.tls_cert_file;
  options.key_file = config.tls_key_file;
  options.key_file_pass = config.tls_key_file_pass;
  options.client_cert_file = config.tls_client_cert_file;
  options.client_key_file = config.tls_client_key_file;
  options.client_key_file_pass = config.tls_client_key_file_pass;
  options.dh_params_file = config.tls_dh_params_file;
  options.ca_cert_file = config.tls_ca_cert_file;
  options.ca_cert_dir = config.tls_ca_cert_dir;
  options.auth_clients = TlsAuthOf(config.tls_auth_clients);
  options.protocols = config.tls_protocols;
  std::replace(options.protocols.begin(), options.protocols.end(), ',', ' ');
  options.ciphers = config.tls_ciphers;
  options.ciphersuites = config.tls_ciphersuites;
  options.prefer_server_ciphers = config.tls_prefer_server_ciphers;
  options.session_caching = config.tls_session_caching;
  options.session_cache_size = config.tls_session_cache_size;
  options.session_cache_timeout_s = config.tls_session_cache_timeout_s;
  options.reload_interval_s = config.tls_auto_reload_interval_s;
  return options;
}

}  // namespace holdfast::engine
