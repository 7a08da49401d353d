// Certificates, keys and rules: what streams are made with.
#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509_vfy.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include <cstdio>
#include <cstring>
#include <ctime>
#include <sstream>
#include <string>
#include <utility>

#include "base/check.h"
#include "base/numbers.h"
#include "net/openssl_text.h"
#include "net/tls.h"

namespace holdfast::net {
namespace {

// Sessions are resumed only at the port where they were begun: a session that a client began
// without a certificate must not get it into the port for peers, which wants one.
constexpr std::string_view kClientSessions = "holdfast";
constexpr std::string_view kPeerSessions = "holdfast peer";

const unsigned char* Bytes(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

struct FreeContext {
  void operator()(SSL_CTX* context) const { SSL_CTX_free(context); }
};
using ContextPtr = std::unique_ptr<SSL_CTX, FreeContext>;

// "tls-cert-file: /etc/cert.pem: No such file or directory", with OpenSSL's reason.
Status TlsFault(std::string_view option, const std::string& value) {
  std::string text(option);
  if (!value.empty()) text += ": " + value;
  return Status::InvalidArgument(text + ": " + OpensslText());
}

Status SetProtocols(SSL_CTX* context, const std::string& protocols) {
  bool v12 = protocols.empty();
  bool v13 = protocols.empty();
  std::istringstream words(protocols);
  for (std::string word; words >> word;) {
    if (EqualsIgnoreCase(word, "TLSv1.2")) {
      v12 = true;
    } else if (EqualsIgnoreCase(word, "TLSv1.3")) {
      v13 = true;
    } else {
      return Status::InvalidArgument("tls-protocols: '" + word +
                                     "' is none of TLSv1.2 and TLSv1.3");
    }
  }
  if (!v12 && !v13) return Status::InvalidArgument("tls-protocols: no protocol is named");
  SSL_CTX_set_min_proto_version(context, v12 ? TLS1_2_VERSION : TLS1_3_VERSION);
  SSL_CTX_set_max_proto_version(context, v13 ? TLS1_3_VERSION : TLS1_2_VERSION);
  return Status::Ok();
}

// Without a password an encrypted key is an error; OpenSSL would ask the terminal for one.
int GivePassword(char* into, int size, int, void* password) {
  const auto& text = *static_cast<const std::string*>(password);
  if (text.empty() || text.size() > static_cast<size_t>(size)) return -1;
  std::memcpy(into, text.data(), text.size());
  return static_cast<int>(text.size());
}

Status UseCertificate(SSL_CTX* context, std::string_view prefix, const std::string& cert_file,
                      const std::string& key_file, const std::string& key_file_pass) {
  const std::string name(prefix);
  if (cert_file.empty()) return Status::InvalidArgument(name + "cert-file is needed for TLS");
  if (key_file.empty()) return Status::InvalidArgument(name + "key-file is needed for TLS");
  if (SSL_CTX_use_certificate_chain_file(context, cert_file.c_str()) != 1) {
    return TlsFault(name + "cert-file", cert_file);
  }
  std::string password = key_file_pass;
  SSL_CTX_set_default_passwd_cb(context, GivePassword);
  SSL_CTX_set_default_passwd_cb_userdata(context, &password);
  const int used = SSL_CTX_use_PrivateKey_file(context, key_file.c_str(), SSL_FILETYPE_PEM);
  SSL_CTX_set_default_passwd_cb_userdata(context, nullptr);
  SSL_CTX_set_default_passwd_cb(context, nullptr);
  if (used != 1) return TlsFault(name + "key-file", key_file);
  if (SSL_CTX_check_private_key(context) != 1) return TlsFault(name + "key-file", key_file);
  return Status::Ok();
}

// The certificate for dialing, if the options have one.
Status UseClientCertificate(SSL_CTX* context, const TlsOptions& options) {
  if (!options.client_cert_file.empty()) {
    return UseCertificate(context, "tls-client-", options.client_cert_file, options.client_key_file,
                          options.client_key_file_pass);
  }
  if (options.cert_file.empty()) return Status::Ok();
  return UseCertificate(context, "tls-", options.cert_file, options.key_file,
                        options.key_file_pass);
}

int64_t UnixSeconds(const ASN1_TIME* time) {
  std::tm parts{};
  return ASN1_TIME_to_tm(time, &parts) == 1 ? ::timegm(&parts) : 0;
}

// Lowers `first` to the context's certificate, and to those that have signed it. Other CAs of the
// file don't count, since a bundle may keep expired ones.
void FindFirstExpiry(SSL_CTX* context, TlsValidity* first) {
  STACK_OF(X509)* intermediates = nullptr;
  SSL_CTX_get0_chain_certs(context, &intermediates);
  X509_STORE_CTX* const path = X509_STORE_CTX_new();
  CHECK_MSG(
      path != nullptr && X509_STORE_CTX_init(path, SSL_CTX_get_cert_store(context),
                                             SSL_CTX_get0_certificate(context), intermediates) == 1,
      "OpenSSL has no memory for a chain of certificates");
  // One that fails leaves the chain as far as it was found.
  (void)X509_verify_cert(path);
  ERR_clear_error();
  const STACK_OF(X509)* const chain = X509_STORE_CTX_get0_chain(path);
  for (int i = 0; i < sk_X509_num(chain); ++i) {
    const X509* const certificate = sk_X509_value(chain, i);
    const int64_t until_s = UnixSeconds(X509_get0_notAfter(certificate));
    if (first->until_s != 0 && first->until_s <= until_s) continue;
    *first = {.from_s = UnixSeconds(X509_get0_notBefore(certificate)), .until_s = until_s};
  }
  X509_STORE_CTX_free(path);
}

Status UseAuthorities(SSL_CTX* context, const TlsOptions& options) {
  if (!options.ca_cert_file.empty() &&
      SSL_CTX_load_verify_file(context, options.ca_cert_file.c_str()) != 1) {
    return TlsFault("tls-ca-cert-file", options.ca_cert_file);
  }
  if (options.ca_cert_dir.empty()) return Status::Ok();
  // OpenSSL looks into it only when a certificate has to be verified.
  struct stat found{};
  if (stat(options.ca_cert_dir.c_str(), &found) != 0 || !S_ISDIR(found.st_mode)) {
    return Status::InvalidArgument("tls-ca-cert-dir: " + options.ca_cert_dir +
                                   ": there is no such directory");
  }
  if (SSL_CTX_load_verify_dir(context, options.ca_cert_dir.c_str()) != 1) {
    return TlsFault("tls-ca-cert-dir", options.ca_cert_dir);
  }
  return Status::Ok();
}

Status UseDhParams(SSL_CTX* context, const std::string& file) {
  if (file.empty()) {
    SSL_CTX_set_dh_auto(context, 1);
    return Status::Ok();
  }
  BIO* in = BIO_new_file(file.c_str(), "r");
  EVP_PKEY* params = in == nullptr ? nullptr : PEM_read_bio_Parameters(in, nullptr);
  BIO_free(in);
  if (params == nullptr) return TlsFault("tls-dh-params-file", file);
  if (SSL_CTX_set0_tmp_dh_pkey(context, params) == 1) return Status::Ok();
  EVP_PKEY_free(params);
  return TlsFault("tls-dh-params-file", file);
}

void SetSessions(SSL_CTX* context, const TlsOptions& options) {
  SSL_CTX_set_session_id_context(context, Bytes(kClientSessions), kClientSessions.size());
  if (!options.session_caching) {
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
    SSL_CTX_set_num_tickets(context, 0);
    return;
  }
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_SERVER);
  SSL_CTX_sess_set_cache_size(context, options.session_cache_size);
  SSL_CTX_set_timeout(context, options.session_cache_timeout_s);
}

// Streams of AcceptHttp2 have this as their app data.
char speaks_http2;

int ChooseProtocol(SSL* ssl, const unsigned char** chosen, unsigned char* size,
                   const unsigned char* offered, unsigned offered_size, void*) {
  constexpr std::string_view kOwn = "\x02h2\x08http/1.1";
  const bool agrees =
      SSL_get_app_data(ssl) == &speaks_http2 && offered_size > 0 &&
      SSL_select_next_proto(const_cast<unsigned char**>(chosen), size, Bytes(kOwn), kOwn.size(),
                            offered, offered_size) == OPENSSL_NPN_NEGOTIATED;
  return agrees ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_NOACK;
}

// What the contexts for accepting and for dialing have in common.
Result<ContextPtr> NewContext(const TlsOptions& options) {
  ERR_clear_error();
  ContextPtr context(SSL_CTX_new(TLS_method()));
  if (context == nullptr) return TlsFault("OpenSSL", "");
  SSL_CTX_set_options(context.get(), SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
                                         SSL_OP_IGNORE_UNEXPECTED_EOF);
  // Partial writes: one record a call.
  SSL_CTX_set_mode(context.get(), SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_RELEASE_BUFFERS);
  SSL_CTX_set_read_ahead(context.get(), 1);
  RETURN_IF_ERROR(SetProtocols(context.get(), options.protocols));
  if (!options.ciphers.empty() &&
      SSL_CTX_set_cipher_list(context.get(), options.ciphers.c_str()) != 1) {
    return TlsFault("tls-ciphers", options.ciphers);
  }
  if (!options.ciphersuites.empty() &&
      SSL_CTX_set_ciphersuites(context.get(), options.ciphersuites.c_str()) != 1) {
    return TlsFault("tls-ciphersuites", options.ciphersuites);
  }
  RETURN_IF_ERROR(UseAuthorities(context.get(), options));
  return context;
}

// A callback of the verification. OpenSSL looks for an address only among the alternative names.
int AcceptAddressAsCommonName(int is_sound, X509_STORE_CTX* store) {
  if (is_sound != 0 || X509_STORE_CTX_get_error(store) != X509_V_ERR_IP_ADDRESS_MISMATCH) {
    return is_sound;
  }
  char* const address = X509_VERIFY_PARAM_get1_ip_asc(X509_STORE_CTX_get0_param(store));
  const bool is_named =
      address != nullptr &&
      X509_check_host(X509_STORE_CTX_get0_cert(store), address, 0,
                      X509_CHECK_FLAG_ALWAYS_CHECK_SUBJECT | X509_CHECK_FLAG_NO_WILDCARDS,
                      nullptr) == 1;
  OPENSSL_free(address);
  if (is_named) X509_STORE_CTX_set_error(store, X509_V_OK);
  return is_named ? 1 : 0;
}

// The peer's certificate has to name `host`. None names an empty one.
void RequireName(SSL* ssl, const std::string& host) {
  if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host.c_str()) == 1) return;
  // To OpenSSL, an empty name means that any will do.
  const char* const name = host.c_str()[0] == '\0' ? " " : host.c_str();
  CHECK_MSG(SSL_set1_host(ssl, name) == 1, "OpenSSL has no memory for a name");
  // One address may serve many names. One that is too long to be sent is still checked.
  (void)SSL_set_tlsext_host_name(ssl, name);
}

// Callbacks of streams that have their shared key as their app data. They return its size.
unsigned GiveSharedKey(SSL* ssl, const char*, unsigned char* into, unsigned room) {
  const auto& key = *static_cast<const std::string*>(SSL_get_app_data(ssl));
  CHECK(!key.empty() && key.size() <= room);
  std::memcpy(into, key.data(), key.size());
  return static_cast<unsigned>(key.size());
}

unsigned OfferSharedKey(SSL* ssl, const char*, char* name, unsigned name_room, unsigned char* into,
                        unsigned room) {
  std::snprintf(name, name_room, "holdfast");
  return GiveSharedKey(ssl, name, into, room);
}

SSL_CTX* NewContextForSharedKeys() {
  TlsOptions options;
  options.protocols = "TLSv1.3";
  // OpenSSL takes such a key for the suites with SHA-256 only.
  options.ciphersuites = "TLS_AES_128_GCM_SHA256";
  Result<ContextPtr> made = NewContext(options);
  CHECK_MSG(made.ok(), "OpenSSL has no TLS 1.3 with AES-GCM");
  SSL_CTX* const context = made.value().release();
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_psk_server_callback(context, GiveSharedKey);
  SSL_CTX_set_psk_client_callback(context, OfferSharedKey);
  return context;
}

}  // namespace

Result<std::shared_ptr<const TlsContext>> TlsContext::Build(const TlsOptions& options) {
  if (options.ca_cert_file.empty() && options.ca_cert_dir.empty() &&
      (options.peers || options.auth_clients != TlsAuth::kNo)) {
    return Status::InvalidArgument(
        "tls-ca-cert-file or tls-ca-cert-dir is needed with tls-cluster and unless "
        "tls-auth-clients is no");
  }
  const std::shared_ptr<TlsContext> made(new TlsContext);
  made->reload_interval_s_ = options.reload_interval_s;
  made->files_ = {options.cert_file,       options.key_file,       options.client_cert_file,
                  options.client_key_file, options.dh_params_file, options.ca_cert_file,
                  options.ca_cert_dir};
  made->stamp_ = made->StampFiles();
  Result<ContextPtr> server = NewContext(options);
  if (!server.ok()) return server.status();
  SSL_CTX* const context = server.value().get();
  RETURN_IF_ERROR(
      UseCertificate(context, "tls-", options.cert_file, options.key_file, options.key_file_pass));
  FindFirstExpiry(context, &made->validity_);
  RETURN_IF_ERROR(UseDhParams(context, options.dh_params_file));
  if (options.prefer_server_ciphers) {
    SSL_CTX_set_options(context, SSL_OP_CIPHER_SERVER_PREFERENCE);
  }
  SetSessions(context, options);
  SSL_CTX_set_alpn_select_cb(context, ChooseProtocol, nullptr);
  made->client_verify_ = options.auth_clients == TlsAuth::kNo ? SSL_VERIFY_NONE
                         : options.auth_clients == TlsAuth::kOptional
                             ? SSL_VERIFY_PEER
                             : SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
  if (options.peers) {
    Result<ContextPtr> client = NewContext(options);
    if (!client.ok()) return client.status();
    SSL_CTX* const dials = client.value().get();
    SSL_CTX_set_session_cache_mode(dials, SSL_SESS_CACHE_OFF);
    RETURN_IF_ERROR(UseClientCertificate(dials, options));
    FindFirstExpiry(dials, &made->validity_);
    made->client_ = client.value().release();
  }
  made->server_ = server.value().release();
  return std::shared_ptr<const TlsContext>(made);
}

std::string TlsContext::StampFiles() const {
  std::string stamp;
  for (const std::string& file : files_) {
    if (file.empty()) continue;
    struct stat found{};  // zeros for one that is missing
    if (stat(file.c_str(), &found) == 0 && !S_ISREG(found.st_mode) && !S_ISDIR(found.st_mode)) {
      return {};
    }
    // Not the time of the last change of status: a kubelet sets the same owner again and again.
    stamp += fmt::format("{} {} {} {}.{} {} {} {}\n", found.st_dev, found.st_ino, found.st_size,
                         found.st_mtim.tv_sec, found.st_mtim.tv_nsec, found.st_mode, found.st_uid,
                         found.st_gid);
  }
  return stamp;
}

TlsContext::~TlsContext() {
  SSL_CTX_free(server_);
  SSL_CTX_free(client_);
}

std::unique_ptr<TlsStream> TlsContext::Stream(ssl_ctx_st* context, bool accepts, int verify) {
  SSL* ssl = SSL_new(context);
  CHECK_MSG(ssl != nullptr, "OpenSSL has no memory for a connection");
  SSL_set_verify(ssl, verify, nullptr);
  if (accepts) {
    SSL_set_accept_state(ssl);
  } else {
    SSL_set_connect_state(ssl);
  }
  return std::unique_ptr<TlsStream>(new TlsStream(ssl));
}

std::unique_ptr<TlsStream> TlsContext::Accept() const {
  return Stream(server_, true, client_verify_);
}

std::unique_ptr<TlsStream> TlsContext::AcceptHttp2() const {
  std::unique_ptr<TlsStream> stream = Accept();
  SSL_set_app_data(stream->ssl_, &speaks_http2);
  return stream;
}

std::unique_ptr<TlsStream> TlsContext::AcceptPeer() const {
  std::unique_ptr<TlsStream> stream =
      Stream(server_, true, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT);
  SSL_set_session_id_context(stream->ssl_, Bytes(kPeerSessions), kPeerSessions.size());
  SSL_set_options(stream->ssl_, SSL_OP_NO_TICKET);
  SSL_set_num_tickets(stream->ssl_, 0);
  return stream;
}

std::unique_ptr<TlsStream> TlsContext::DialPeer() const {
  CHECK(client_ != nullptr);
  return Stream(client_, false, SSL_VERIFY_PEER);
}

std::unique_ptr<TlsStream> TlsContext::DialNamed(const std::string& host) const {
  std::unique_ptr<TlsStream> stream = DialPeer();
  RequireName(stream->ssl_, host);
  return stream;
}

std::unique_ptr<TlsStream> TlsContext::StreamWithSharedKey(std::string key, bool accepts) {
  // Never freed: it has to outlive every stream.
  static SSL_CTX* const context = NewContextForSharedKeys();
  // The context trusts no CA. So a dialer refuses a peer that shows a certificate instead of the
  // key.
  std::unique_ptr<TlsStream> stream =
      Stream(context, accepts, accepts ? SSL_VERIFY_NONE : SSL_VERIFY_PEER);
  stream->shared_key_ = std::make_unique<std::string>(std::move(key));
  SSL_set_app_data(stream->ssl_, stream->shared_key_.get());
  return stream;
}

std::unique_ptr<TlsStream> TlsContext::AcceptWithSharedKey(std::string key) {
  return StreamWithSharedKey(std::move(key), /*accepts=*/true);
}

std::unique_ptr<TlsStream> TlsContext::DialWithSharedKey(std::string key) {
  return StreamWithSharedKey(std::move(key), /*accepts=*/false);
}

Result<std::unique_ptr<TlsStream>> TlsContext::DialItself(const TlsOptions& options) {
  const Result<ContextPtr> made = NewContext(options);
  RETURN_IF_ERROR(made.status());
  RETURN_IF_ERROR(UseClientCertificate(made.value().get(), options));
  return Stream(made.value().get(), false, SSL_VERIFY_NONE);  // holds the context
}

Result<std::unique_ptr<TlsStream>> TlsContext::DialServer(const TlsOptions& options,
                                                          const std::string& host,
                                                          ServerTrust trust) {
  const Result<ContextPtr> made = NewContext(options);
  RETURN_IF_ERROR(made.status());
  SSL_CTX* const context = made.value().get();
  if (!trust.own_ca_only) SSL_CTX_set_default_verify_paths(context);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  RETURN_IF_ERROR(UseClientCertificate(context, options));
  std::unique_ptr<TlsStream> stream = Stream(context, false, SSL_VERIFY_PEER);  // holds the context
  if (trust.common_name) {
    SSL_set_hostflags(stream->ssl_, X509_CHECK_FLAG_ALWAYS_CHECK_SUBJECT);
    SSL_set_verify(stream->ssl_, SSL_VERIFY_PEER, AcceptAddressAsCommonName);
  }
  RequireName(stream->ssl_, host);
  return stream;
}

}  // namespace holdfast::net
