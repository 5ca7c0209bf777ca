// ExpectedBroker: TLS to one of the addresses of a broker's name. libmosquitto announces (SNI) and verifies whatever it connects
// to, which is then a number. While this object lives, the handshakes that this thread starts use the name instead.
#pragma once

#include <string>

#include <openssl/types.h>

struct mosquitto;

namespace tideline::answers {

class ExpectedBroker {
 public:
  ExpectedBroker(std::string name, std::string ca_file);
  ~ExpectedBroker();
  ExpectedBroker(const ExpectedBroker&) = delete;
  ExpectedBroker& operator=(const ExpectedBroker&) = delete;

  // Call before connecting. The client then trusts no certificate outside the life of such an object. False: it must not connect.
  static bool apply_to(mosquitto* client);

 private:
  static void on_state(const SSL* session, int where, int);

  const std::string name_;
  const std::string ca_file_;
};

}  // namespace tideline::answers
