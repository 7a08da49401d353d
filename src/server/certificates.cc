#include "server/certificates.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/clock.h"

namespace holdfast::server {
namespace {

net::TlsAuth AuthOf(engine::TlsAuthClients option) {
  switch (option) {
    case engine::TlsAuthClients::kNo:
      return net::TlsAuth::kNo;
    case engine::TlsAuthClients::kOptional:
      return net::TlsAuth::kOptional;
    case engine::TlsAuthClients::kYes:
      break;
  }
  return net::TlsAuth::kYes;
}

// Names all that TLS can't do without and the options lack; empty when nothing is missing.
std::string MissingFiles(const engine::Config& config) {
  const std::string for_what = config.tls_port != 0 ? "tls-port"
                               : config.tls_cluster ? "tls-cluster"
                               : config.http_tls    ? "http-tls"
                               : config.etcd_tls    ? "etcd-tls"
                                                    : "tls-replication";
  std::string missing;
  const auto need = [&](bool there, const std::string& name) {
    if (there) return;
    missing += missing.empty() ? name + " is needed for " + for_what : ", and so is " + name;
  };
  need(!config.tls_cert_file.empty(), "tls-cert-file");
  need(!config.tls_key_file.empty(), "tls-key-file");
  const bool dials = config.tls_cluster || config.tls_replication;
  const bool asks = dials || config.tls_auth_clients != engine::TlsAuthClients::kNo;
  const bool has_authority = !config.tls_ca_cert_file.empty() || !config.tls_ca_cert_dir.empty();
  need(has_authority || !asks,
       dials ? "tls-ca-cert-file" : "tls-ca-cert-file, unless tls-auth-clients is no");
  return missing;
}

}  // namespace

net::TlsOptions TlsOptionsOf(const engine::Config& config) {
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
  options.auth_clients = AuthOf(config.tls_auth_clients);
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

Result<std::shared_ptr<const net::TlsContext>> ReadCertificates(const engine::Config& config) {
  if (!config.UsesTls()) return std::shared_ptr<const net::TlsContext>();
  if (const std::string missing = MissingFiles(config); !missing.empty()) {
    return Status::InvalidArgument(missing);
  }
  net::TlsOptions options = TlsOptionsOf(config);
  options.peers = config.tls_cluster || config.tls_replication;
  return net::TlsContext::Build(options);
}

Status CheckSuccessor(const net::TlsContext& in_use, const net::TlsContext& next) {
  const int64_t now_s = SystemClock()->WallMs() / 1000;
  const auto is_valid = [now_s](net::TlsValidity validity) {
    return validity.from_s <= now_s && now_s <= validity.until_s;
  };
  if (is_valid(next.validity()) || !is_valid(in_use.validity())) return Status::Ok();
  return Status::InvalidArgument(now_s < next.validity().from_s ? "a new one isn't valid yet"
                                                                : "a new one has expired");
}

bool CertificateWatch::IsReloadDue(const net::TlsContext& in_use) {
  if (in_use.reload_interval_s() == 0) return false;
  ++since_look_s_;
  if (changed_.empty() && since_look_s_ < in_use.reload_interval_s()) return false;
  since_look_s_ = 0;
  std::string stamp = in_use.StampFiles();
  if (stamp == in_use.stamp()) stamp.clear();
  changed_for_s_ = stamp == changed_ ? changed_for_s_ + 1 : 0;
  changed_ = std::move(stamp);
  return !changed_.empty() && changed_for_s_ % kRetrySeconds == 1;
}

}  // namespace holdfast::server
