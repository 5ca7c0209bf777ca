// Session: one TLS session as a state machine over two buffers, without I/O. Internal; not thread-safe.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include <openssl/bio.h>

#include "core/base/buffer.h"
#include "core/base/result.h"
#include "net/trust/policy.h"

namespace tideline::tls {

// The first byte that either side of a TLS connection sends: the type of a handshake record, or of an alert.
inline constexpr std::byte kHandshakeRecord{0x16};
inline constexpr std::byte kAlertRecord{0x15};
// The first byte of the plain protocol.
inline constexpr std::byte kPlainHello{'T'};
// Ciphertext is read and written in batches of four records, which takes a quarter of the system calls.
inline constexpr std::size_t kBatchBytes = std::size_t{64} * 1024;

class Session {
 public:
  // `peer` is its address, for errors.
  Session(std::shared_ptr<const trust::Policy> policy, trust::Side side, bool anonymous_clients, std::string peer);
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  // Where received ciphertext goes, once a call has asked for more. Writing to it is safe beside encrypt() and take_output().
  std::span<std::byte> input_space() { return input_.span(); }
  void add_input(std::size_t bytes);
  // Ciphertext to send. Swaps it into `into`, whose capacity is reused.
  void take_output(std::vector<std::byte>& into);
  std::size_t output_bytes() const { return output_.size(); }

  // After an error, every call returns that error. The output may then hold an alert for the peer.
  // False: more input is needed.
  Result<bool> handshake();
  // 0: more input is needed.
  Result<std::size_t> decrypt(std::span<std::byte> into);
  Status encrypt(std::span<const std::byte> bytes);
  // Writes the alert that ends the session in order.
  void close();

  // After the handshake. Null for an anonymous client.
  const trust::Identity* identity() const { return peer_.verdict.identity ? &*peer_.verdict.identity : nullptr; }
  // After a handshake that has failed because client and server have different authorities: the name in the server's
  // certificate. Otherwise empty.
  const std::string& unknown_node() const { return unknown_node_; }
  // Checks the peer again if `policy` is a newer one, and fails the session if it is no longer accepted or if our own certificate
  // has expired meanwhile.
  Status review(const std::shared_ptr<const trust::Policy>& policy);

 private:
  static const BIO_METHOD* buffer_method();
  static int read_input(BIO* bio, char* into, std::size_t size, std::size_t* count);
  static int write_output(BIO* bio, const char* bytes, std::size_t size, std::size_t* count);
  // After an OpenSSL call that returned `result`: succeeds if it only needs more input.
  Status wants_input(int result);
  Error explain(int kind);

  const std::shared_ptr<const trust::Policy> policy_;
  std::weak_ptr<const trust::Policy> reviewed_;
  const trust::Side side_;
  const std::string address_;
  // A session that begins with an expired certificate is left to the peer, whose alert gives the reason.
  const trust::WallTime began_ = trust::wall_now();
  trust::Policy::Peer peer_;
  Buffer input_{kBatchBytes};
  std::size_t input_begin_ = 0;
  std::size_t input_end_ = 0;
  std::vector<std::byte> output_;
  std::uint64_t records_with_key_ = 0;
  bool is_established_ = false;
  std::optional<Error> failure_;
  std::string unknown_node_;
  trust::TlsSession session_;
};

}  // namespace tideline::tls
