// The baseline of a TLS hop: SSL_write and a polling SSL_read on a socket, with the same certificates and cipher.
#pragma once

#include <cstddef>
#include <memory>

#include <openssl/ssl.h>

#include "net/trust/credentials.h"
#include "net/trust/policy.h"
#include "polling_reader.h"

namespace tideline {

class RawTls {
 public:
  // Does not own `socket`. The handshake happens in the first call.
  RawTls(trust::Credentials& credentials, trust::Side side, int socket)
      : reader_(socket), policy_(credentials.policy()), session_(policy_->new_session(side, peer_)) {
    BIO_meth_set_read(method_.get(), [](BIO* bio, char* at, int size) {
      return static_cast<int>(static_cast<PollingReader*>(BIO_get_data(bio))->receive_some(at, static_cast<std::size_t>(size)));
    });
    BIO_meth_set_ctrl(method_.get(), [](BIO*, int, long, void*) { return 0L; });
    BIO* input = BIO_new(method_.get());
    BIO_set_data(input, &reader_);
    BIO* output = BIO_new(BIO_f_buffer());
    BIO_set_write_buffer_size(output, kBufferBytes);
    SSL_set_bio(session_.get(), input, BIO_push(output, BIO_new_socket(socket, BIO_NOCLOSE)));
    SSL_set_default_read_buffer_len(session_.get(), kBufferBytes);
    // Without it OpenSSL makes two system calls for each record.
    SSL_set_read_ahead(session_.get(), 1);
  }

  bool send(const std::byte* at, std::size_t size) {
    std::size_t count = 0;
    return SSL_write_ex(session_.get(), at, size, &count) == 1 && BIO_flush(SSL_get_wbio(session_.get())) == 1;
  }
  bool receive(std::byte* at, std::size_t left) {
    for (std::size_t count = 0; left > 0; at += count, left -= count)
      if (SSL_read_ex(session_.get(), at, left, &count) != 1) return false;
    return true;
  }

 private:
  static constexpr int kBufferBytes = 66'000;  // four records, as Tideline writes them

  PollingReader reader_;
  std::unique_ptr<BIO_METHOD, decltype(&BIO_meth_free)> method_{BIO_meth_new(BIO_TYPE_SOURCE_SINK, "polling"), BIO_meth_free};
  std::shared_ptr<const trust::Policy> policy_;
  trust::Policy::Peer peer_;
  trust::TlsSession session_;
};

}  // namespace tideline
