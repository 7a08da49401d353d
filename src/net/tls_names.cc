// The names in a peer's certificate.
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <string>
#include <vector>

#include "net/tls.h"

namespace holdfast::net {
namespace {

const X509* VerifiedCertificate(const SSL* ssl) {
  return SSL_get_verify_result(ssl) == X509_V_OK ? SSL_get0_peer_certificate(ssl) : nullptr;
}

// With its whole length: "admin\0.example" isn't "admin".
void AddCertificateName(const ASN1_STRING* name, std::vector<std::string>* names) {
  unsigned char* text = nullptr;
  const int size = ASN1_STRING_to_UTF8(&text, name);
  if (size > 0) names->emplace_back(text, text + size);
  OPENSSL_free(text);
}

}  // namespace

std::vector<std::string> TlsStream::PeerCommonNames() const {
  std::vector<std::string> names;
  const X509* const certificate = VerifiedCertificate(ssl_);
  if (certificate == nullptr) return names;
  const X509_NAME* const subject = X509_get_subject_name(certificate);
  for (int i = -1; (i = X509_NAME_get_index_by_NID(subject, NID_commonName, i)) >= 0;) {
    AddCertificateName(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, i)), &names);
  }
  return names;
}

std::vector<std::string> TlsStream::PeerUris() const {
  std::vector<std::string> names;
  const X509* const certificate = VerifiedCertificate(ssl_);
  if (certificate == nullptr) return names;
  auto* const all = static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr));
  for (int i = 0; i < sk_GENERAL_NAME_num(all); ++i) {
    const GENERAL_NAME* const name = sk_GENERAL_NAME_value(all, i);
    if (name->type == GEN_URI) AddCertificateName(name->d.uniformResourceIdentifier, &names);
  }
  GENERAL_NAMES_free(all);
  return names;
}

}  // namespace holdfast::net
