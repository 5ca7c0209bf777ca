#include "runtime/sinks/mqtt_tls.h"

#include <memory>
#include <utility>

#include <mosquitto.h>
#include <openssl/ssl.h>

namespace tideline::answers {
namespace {

// The library creates a session and starts its handshake in one call, and offers no way to attach data to it in between.
thread_local const ExpectedBroker* expected_broker = nullptr;

}  // namespace

ExpectedBroker::ExpectedBroker(std::string name, std::string ca_file) : name_(std::move(name)), ca_file_(std::move(ca_file)) {
  expected_broker = this;
}

ExpectedBroker::~ExpectedBroker() { expected_broker = nullptr; }

void ExpectedBroker::on_state(const SSL* session, int where, int) {
  if ((where & SSL_CB_HANDSHAKE_START) == 0 || expected_broker == nullptr) return;
  SSL* const own = const_cast<SSL*>(session);
  const char* const name = expected_broker->name_.c_str();
  const std::unique_ptr<X509_STORE, void (*)(X509_STORE*)> store(X509_STORE_new(), X509_STORE_free);
  // The authorities come last: after any failure the session has none.
  if (store && X509_STORE_load_file(store.get(), expected_broker->ca_file_.c_str()) == 1 && SSL_set1_host(own, name) == 1 &&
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
