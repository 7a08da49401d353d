// Makes a TLS context from the options, and tells when its files have changed.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/status.h"
#include "config/config.h"
#include "net/tls.h"

namespace holdfast::server {

// The files and rules that `config` names, for whatever is done with them.
net::TlsOptions TlsOptionsOf(const engine::Config& config);

// Reads the certificates and keys that `config` names; null when the options use no TLS. Blocks on
// the disk. The error names the option or the file, and has OpenSSL's reason.
Result<std::shared_ptr<const net::TlsContext>> ReadCertificates(const engine::Config& config);

// Refuses certificates that aren't valid now in place of ones that are.
Status CheckSuccessor(const net::TlsContext& in_use, const net::TlsContext& next);

// Decides when certificates are read again by themselves. One thread, which may block on the disk.
class CertificateWatch {
 public:
  // To be called once a second. True: the files differ from those of `in_use`, and have stayed the
  // same since the last call, so that nobody is still writing them.
  bool IsReloadDue(const net::TlsContext& in_use);

 private:
  // For files that were due, and aren't in use afterwards.
  static constexpr int64_t kRetrySeconds = 60;

  int64_t since_look_s_ = 0;
  std::string changed_;        // their stamp at the last look; empty: they were those in use
  int64_t changed_for_s_ = 0;  // how long they have had it
};

}  // namespace holdfast::server
