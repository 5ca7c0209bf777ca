#include "runtime/sinks/mqtt_tls.h"

#include <memory>
#include <utility>

#include <fmt/format.h>
#include <mosquitto.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include "core/base/text.h"
#include "core/http_client/authorities.h"

namespace tideline::answers {
namespace {

// The library creates a session and starts its handshake in one call, and offers no way to attach data to it in between.
thread_local const ExpectedBroker* expected_broker = nullptr;

// OpenSSL would otherwise ask at the terminal.
int no_passphrase(char*, int, int, void*) { return 0; }

Status use_client_certificate(SSL* session, const AnswerSink& config) {
  if (config.certificate_file.empty()) return {};
  const auto unusable = [](std::string_view key, const std::string& file, std::string_view expected) {
    ERR_clear_error();
    return Error{ErrorCode::kInvalidArgument, fmt::format("`{}`: {} cannot be used: expected a readable PEM file with {}", key,
                                                          printable(file, 400), expected)};
  };
  SSL_set_default_passwd_cb(session, no_passphrase);
  if (SSL_use_certificate_chain_file(session, config.certificate_file.c_str()) != 1)
    return unusable("certificate", config.certificate_file, "a certificate");
  if (SSL_use_PrivateKey_file(session, config.key_file.c_str(), SSL_FILETYPE_PEM) != 1 || SSL_check_private_key(session) != 1)
    return unusable("key", config.key_file, "the private key of `certificate`, without a passphrase");
  return {};
}

// The library reads the files only when it connects, and then does not say which one is wrong.
Status check_client_certificate(const AnswerSink& config) {
  if (config.certificate_file.empty()) return {};
  const std::unique_ptr<SSL_CTX, void (*)(SSL_CTX*)> context(SSL_CTX_new(TLS_client_method()), SSL_CTX_free);
  const std::unique_ptr<SSL, void (*)(SSL*)> session(context ? SSL_new(context.get()) : nullptr, SSL_free);
  if (!session) return Error{ErrorCode::kOverloaded, "out of memory"};
  return use_client_certificate(session.get(), config);
}

// Without `ca`: those of HTTPS, beside OpenSSL's own.
http_client::Authorities authorities_of(const AnswerSink& config) {
  if (!config.ca_file.empty()) return {config.ca_file, ""};
  http_client::Authorities system = http_client::default_authorities();
  // The library takes a client certificate only together with a file or a folder of authorities.
  if (system.folder.empty()) system.folder = X509_get_default_cert_dir();
  return system;
}

const char* or_null(const std::string& path) { return path.empty() ? nullptr : path.c_str(); }

}  // namespace

Status configure_tls(mosquitto* client, const AnswerSink& config) {
  TIDELINE_CHECK_OK(check_client_certificate(config));
  const bool uses_system = config.ca_file.empty();
  const http_client::Authorities trusted = authorities_of(config);
  if (mosquitto_int_option(client, MOSQ_OPT_TLS_USE_OS_CERTS, uses_system ? 1 : 0) == MOSQ_ERR_SUCCESS &&
      mosquitto_tls_set(client, or_null(trusted.file), or_null(trusted.folder), or_null(config.certificate_file),
                        or_null(config.key_file), no_passphrase) == MOSQ_ERR_SUCCESS)
    return {};
  return Error{ErrorCode::kInvalidArgument, fmt::format("the certificates in {} cannot be used",
                                                        uses_system ? "the system's store" : printable(config.ca_file, 400))};
}

bool has_broker_certificate(mosquitto* client) {
  const auto* const session = static_cast<const SSL*>(mosquitto_ssl_get(client));
  return session != nullptr && SSL_get0_peer_certificate(session) != nullptr;
}

ExpectedBroker::ExpectedBroker(std::string name, AnswerSink config) : name_(std::move(name)), config_(std::move(config)) {
  expected_broker = this;
}

ExpectedBroker::~ExpectedBroker() { expected_broker = nullptr; }

void ExpectedBroker::on_state(const SSL* session, int where, int) {
  if ((where & SSL_CB_HANDSHAKE_START) == 0 || expected_broker == nullptr) return;
  SSL* const own = const_cast<SSL*>(session);
  const char* const name = expected_broker->name_.c_str();
  const std::unique_ptr<X509_STORE, void (*)(X509_STORE*)> store(X509_STORE_new(), X509_STORE_free);
  const AnswerSink& config = expected_broker->config_;
  if (!store || !use_client_certificate(own, config)) return;
  if (config.ca_file.empty() && X509_STORE_set_default_paths(store.get()) != 1) return;
  const http_client::Authorities trusted = authorities_of(config);
  const int loaded = X509_STORE_load_locations(store.get(), or_null(trusted.file), or_null(trusted.folder));
  // The authorities come last: after any failure the session has none.
  if (loaded == 1 && SSL_set1_host(own, name) == 1 &&
      SSL_ctrl(own, SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name, const_cast<char*>(name)) == 1)
    SSL_ctrl(own, SSL_CTRL_SET_VERIFY_CERT_STORE, 1, store.get());
}

bool ExpectedBroker::apply_to(mosquitto* client) {
  // One for the process: libmosquitto 2.0 never releases a context if its connection fails before the handshake.
  static SSL_CTX* const context = [] {
    SSL_CTX* const made = SSL_CTX_new(TLS_client_method());
    if (made == nullptr) return made;
    SSL_CTX_set_min_proto_version(made, TLS1_2_VERSION);
    SSL_CTX_set_options(made, SSL_OP_NO_RENEGOTIATION);
    SSL_CTX_set_verify(made, SSL_VERIFY_PEER, nullptr);
    SSL_CTX_set_info_callback(made, on_state);
    return made;
  }();
  return context != nullptr && mosquitto_int_option(client, MOSQ_OPT_SSL_CTX_WITH_DEFAULTS, 0) == MOSQ_ERR_SUCCESS &&
         mosquitto_void_option(client, MOSQ_OPT_SSL_CTX, context) == MOSQ_ERR_SUCCESS;
}

}  // namespace tideline::answers
