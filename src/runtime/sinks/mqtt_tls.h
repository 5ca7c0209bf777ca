// TLS of an MQTT connection: the authorities, the client's certificate, and the broker's name.
#pragma once

#include <string>

#include <openssl/types.h>

#include "core/base/result.h"
#include "core/endpoints/answer_sink.h"

struct mosquitto;

namespace tideline::answers {

// Without `ca`, the system's authorities are trusted. kInvalidArgument names a file that cannot be used.
Status configure_tls(mosquitto* client, const AnswerSink& config);

// Whether the broker has sent its certificate, and so was reachable.
bool has_broker_certificate(mosquitto* client);

// For one of the addresses of a broker's name. libmosquitto announces (SNI) and verifies whatever it connects to, which is then a
// number. While this object lives, the handshakes that this thread starts use the name instead.
class ExpectedBroker {
 public:
  ExpectedBroker(std::string name, AnswerSink config);
  ~ExpectedBroker();
  ExpectedBroker(const ExpectedBroker&) = delete;
  ExpectedBroker& operator=(const ExpectedBroker&) = delete;

  // Call before connecting. The client then trusts no certificate outside the life of such an object. False: it must not connect.
  static bool apply_to(mosquitto* client);

 private:
  static void on_state(const SSL* session, int where, int);

  const std::string name_;
  const AnswerSink config_;
};

}  // namespace tideline::answers
