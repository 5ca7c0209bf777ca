#include "net/http/server_certificate.h"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "core/base/log.h"
#include "net/trust/certificate.h"
#include "net/trust/openssl.h"

namespace tideline::http {
namespace {

// For TLS 1.2: forward secrecy and authenticated encryption, as TLS 1.3 always has.
constexpr const char* kTls12Ciphers = "ECDHE+AESGCM:ECDHE+CHACHA20";
// A service may start before its machine has an address.
constexpr std::chrono::seconds kRenewalPeriod{10};

Result<trust::TlsContext> make_server_context(const std::string& certificate_file, std::string_view certificate_pem,
                                              const std::string& key_file, std::string_view key_pem) {
  const auto chain = trust::parse_certificates(certificate_pem);
  if (!chain) return with_context(chain.error(), certificate_file);
  const auto key = trust::parse_key(key_pem);
  if (!key) return with_context(key.error(), key_file);
  X509* const own = chain->front().get();
  if (X509_check_private_key(own, key->get()) != 1) {
    ERR_clear_error();
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} is not the key of the first certificate in {}", key_file, certificate_file)};
  }
  ERR_clear_error();
  trust::TlsContext context(SSL_CTX_new(TLS_server_method()));
  bool is_set = context && SSL_CTX_set_min_proto_version(context.get(), TLS1_2_VERSION) == 1 &&
                SSL_CTX_set_cipher_list(context.get(), kTls12Ciphers) == 1 && SSL_CTX_use_certificate(context.get(), own) == 1 &&
                SSL_CTX_use_PrivateKey(context.get(), key->get()) == 1;
  for (std::size_t i = 1; is_set && i < chain->size(); ++i)
    is_set = SSL_CTX_add1_chain_cert(context.get(), (*chain)[i].get()) == 1;
  if (!is_set)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{}: cannot serve HTTPS with this certificate: {}", certificate_file, trust::openssl_reason())};
  SSL_CTX_set_options(context.get(), SSL_OP_NO_RENEGOTIATION);
  // Clients resume with tickets, which cost the server no memory.
  SSL_CTX_set_session_cache_mode(context.get(), SSL_SESS_CACHE_OFF);
  const bool has_expired = X509_cmp_current_time(X509_get0_notAfter(own)) < 0;
  if (has_expired || X509_cmp_current_time(X509_get0_notBefore(own)) > 0)
    log(LogLevel::kWarning, fmt::format("the certificate in {} {}: clients will refuse it", certificate_file,
                                        has_expired ? "has expired" : "is not valid yet by this machine's clock"));
  return context;
}

}  // namespace

ServerCertificate::ServerCertificate(const std::string& certificate_file, const std::string& key_file)
    : files_({certificate_file, key_file}, [this, certificate_file, key_file](const std::vector<std::string>& pems) -> Status {
        TIDELINE_TRY(context_, make_server_context(certificate_file, pems[0], key_file, pems[1]));
        return {};
      }) {}

Result<std::shared_ptr<ServerCertificate>> ServerCertificate::open(const std::string& certificate_file,
                                                                   const std::string& key_file, std::function<Status()> renew) {
  std::shared_ptr<ServerCertificate> certificate(new ServerCertificate(certificate_file, key_file));
  certificate->renew_ = std::move(renew);
  TIDELINE_CHECK_OK(certificate->files_.read());
  return certificate;
}

std::shared_ptr<SSL_CTX> ServerCertificate::context() {
  const std::lock_guard lock(mutex_);
  if (const SteadyTime now = std::chrono::steady_clock::now(); renew_ && now >= next_renewal_) {
    next_renewal_ = now + kRenewalPeriod;
    Status renewed = renew_();
    if (renewed) renewed = files_.read();
    std::string error = renewed ? std::string() : renewed.error().message;
    if (!renewed && error != renewal_error_) log(LogLevel::kWarning, "cannot renew the certificate for HTTPS: " + error);
    renewal_error_ = std::move(error);
  }
  files_.refresh();
  return context_;
}

bool ServerCertificate::covers(std::string_view host) {
  // To OpenSSL, a leading dot means any subdomain.
  if (host.empty() || host.starts_with('.')) return false;
  const auto current = context();
  return X509_check_host(SSL_CTX_get0_certificate(current.get()), host.data(), host.size(), 0, nullptr) == 1;
}

}  // namespace tideline::http
