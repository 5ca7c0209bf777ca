// The baseline of a TLS hop: blocking SSL_write and SSL_read on a socket, with the same certificates and cipher.
#pragma once

#include <cstddef>
#include <memory>

#include <openssl/ssl.h>

#include "net/trust/credentials.h"
#include "net/trust/policy.h"

namespace tideline {

class RawTls {
 public:
  // Does not own `socket`. The handshake happens in the first call.
  RawTls(trust::Credentials& credentials, trust::Side side, int socket)
      : policy_(credentials.policy()), session_(policy_->new_session(side, peer_)) {
    SSL_set_fd(session_.get(), socket);
    // Without it OpenSSL makes two system calls for each record.
    SSL_set_read_ahead(session_.get(), 1);
  }

  bool send(const std::byte* at, std::size_t size) {
    std::size_t count = 0;
    return SSL_write_ex(session_.get(), at, size, &count) == 1;
  }
  bool receive(std::byte* at, std::size_t left) {
    for (std::size_t count = 0; left > 0; at += count, left -= count)
      if (SSL_read_ex(session_.get(), at, left, &count) != 1) return false;
    return true;
  }

 private:
  std::shared_ptr<const trust::Policy> policy_;
  trust::Policy::Peer peer_;
  trust::TlsSession session_;
};

}  // namespace tideline
