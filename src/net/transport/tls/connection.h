// A TLS session on a TCP connection. Internal.
#pragma once

#include <memory>
#include <mutex>
#include <vector>

#include "net/transport/tls.h"
#include "net/transport/tls/session.h"
#include "net/trust/credentials.h"

namespace tideline::tls {

// OpenSSL allows one thread in a session at a time, while a Connection may send and receive at once. The lock therefore covers
// encryption and decryption only, and is never held while the socket is read or written.
class TlsConnection final : public Connection {
 public:
  TlsConnection(std::unique_ptr<Connection> inner, std::shared_ptr<trust::Credentials> credentials, trust::Side side,
                bool anonymous_clients);

  // Before any other call. kDeadlineExceeded while it waits for the peer loses nothing, so a deadline of now polls. After a
  // rejection the peer has been sent the reason; closing at once may destroy that with a reset.
  Status handshake(SteadyTime deadline, LinkTrust& link_trust);
  Connection& socket() { return *inner_; }

  Status send(ConstPieces pieces, SteadyTime deadline) override;
  Status receive(Pieces pieces, SteadyTime deadline) override;
  Result<std::size_t> receive_some(std::span<std::byte> into, SteadyTime deadline) override;
  void shutdown() override { inner_->shutdown(); }
  void finish(SteadyTime deadline) override;
  void rely_on_heartbeats() override { inner_->rely_on_heartbeats(); }
  int descriptor() const override { return inner_->descriptor(); }
  bool ended() const override { return inner_->ended(); }
  std::string peer() const override { return inner_->peer(); }
  // Of the ciphertext, so that a record that crawls over a slow link counts as progress.
  ConnectionCounters counters() const override { return inner_->counters(); }
  PathState path_state() const override { return inner_->path_state(); }
  std::uint64_t arrived_bytes() const override { return inner_->arrived_bytes(); }
  const trust::Identity* identity() const override { return session_.identity(); }

 private:
  Status flush(SteadyTime deadline);
  Status check_first_byte(std::byte first, SteadyTime deadline);
  Error with_admission(const Error& error, LinkTrust& link_trust);
  std::string caller_host() const;
  Status review_peer();

  const std::unique_ptr<Connection> inner_;
  const std::shared_ptr<trust::Credentials> credentials_;
  const trust::Side side_;
  std::mutex mutex_;
  Session session_;                 // guarded by mutex_ after the handshake
  std::vector<std::byte> sending_;  // of the sending thread
};

}  // namespace tideline::tls
