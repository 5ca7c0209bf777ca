#include "net/transport/tls/connection.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/log.h"
#include "net/transport/receive_parts.h"
#include "net/transport/tcp/dial.h"
#include "net/wire/messages.h"

namespace tideline::tls {

TlsConnection::TlsConnection(std::unique_ptr<Connection> inner, std::shared_ptr<trust::Credentials> credentials, trust::Side side,
                             bool anonymous_clients)
    : inner_(std::move(inner)),
      credentials_(std::move(credentials)),
      side_(side),
      session_(credentials_->policy(), side, anonymous_clients, inner_->peer()) {}

Status TlsConnection::handshake(SteadyTime deadline, LinkTrust& link_trust) {
  while (true) {
    const Result<bool> done = session_.handshake();
    const Status flushed = flush(deadline);
    if (!done) return with_admission(done.error(), link_trust);
    // The connection has been shut down, so this must not look like a wait.
    if (!flushed) return Error{ErrorCode::kDisconnected, flushed.error().message};
    if (*done && side_ == trust::Side::kServer && identity() != nullptr)
      link_trust.note_peer(credentials_, *identity(), caller_host());
    if (*done) return {};
    const bool is_first = inner_->counters().received_bytes == 0;
    auto got = inner_->receive_some(session_.input_space(), deadline);
    if (!got && is_first && side_ == trust::Side::kClient && got.error().code == ErrorCode::kDisconnected)
      got = Error{ErrorCode::kDisconnected, got.error().message + " before the TLS handshake"};
    if (!got) return std::move(got).error();
    if (is_first) TIDELINE_CHECK_OK(check_first_byte(session_.input_space().front(), deadline));
    session_.add_input(*got);
  }
}

std::string TlsConnection::caller_host() const {
  tcp::SocketAddress address{.size = sizeof(sockaddr_storage)};
  const auto read_name = side_ == trust::Side::kClient ? ::getsockname : ::getpeername;
  return read_name(descriptor(), address.get(), &address.size) == 0 ? tcp::numeric(address).host : "ADDRESS";
}

Error TlsConnection::with_admission(const Error& error, LinkTrust& link_trust) {
  const std::string node = session_.unknown_node();
  const std::string fix = node.empty() ? "" : link_trust.how_to_admit(side_, node, caller_host());
  return fix.empty() ? error : with_fix({error.code, cause_of(error)}, fix);
}

Status TlsConnection::check_first_byte(std::byte first, SteadyTime deadline) {
  if (first == kHandshakeRecord || first == kAlertRecord) return {};
  if (first != kPlainHello) return Error{ErrorCode::kUnauthenticated, fmt::format("{} does not speak TLS", peer())};
  // Since protocol 2, every node responds to TLS.
  if (side_ == trust::Side::kClient) return wire::other_version(peer(), 1);
  // A refusal in the plain protocol.
  const Error refusal = with_fix({ErrorCode::kUnauthenticated, "it requires TLS"},
                                 "use --trust FOLDER with a certificate of its authority, or give both ends the same --open-to");
  TIDELINE_TRY(const auto bytes,
               wire::encode_refusal({.role = wire::Role::kNode, .name = credentials_->identity().name}, refusal));
  const std::span<const std::byte> piece(bytes);
  (void)inner_->send({&piece, 1}, deadline);
  return Error{ErrorCode::kUnauthenticated, fmt::format("{} is not accepted: it connected without TLS", peer())};
}

Status TlsConnection::flush(SteadyTime deadline) {
  {
    const std::lock_guard lock(mutex_);
    session_.take_output(sending_);
  }
  const std::span<const std::byte> piece(sending_);
  return inner_->send({&piece, 1}, deadline);
}

Status TlsConnection::review_peer() {
  const std::shared_ptr<const trust::Policy> policy = credentials_->policy();
  const std::lock_guard lock(mutex_);
  Status accepted = session_.review(policy);
  if (!accepted) {
    if (!inner_->ended()) log(LogLevel::kWarning, accepted.error().message);
    inner_->shutdown();
  }
  return accepted;
}

Status TlsConnection::send(ConstPieces pieces, SteadyTime deadline) {
  TIDELINE_CHECK_OK(review_peer());
  for (std::span<const std::byte> piece : pieces) {
    while (!piece.empty()) {
      const auto part = piece.first(std::min(piece.size(), kBatchBytes));
      piece = piece.subspan(part.size());
      std::unique_lock lock(mutex_);
      Status encrypted = session_.encrypt(part);
      const bool is_full = session_.output_bytes() >= kBatchBytes;
      lock.unlock();
      if (!encrypted) {
        shutdown();
        return encrypted;
      }
      if (is_full) TIDELINE_CHECK_OK(flush(deadline));
    }
  }
  return flush(deadline);
}

Status TlsConnection::receive(Pieces pieces, SteadyTime deadline) { return receive_parts(*this, pieces, deadline); }

Result<std::size_t> TlsConnection::receive_some(std::span<std::byte> into, SteadyTime deadline) {
  for (std::size_t arrived = 0;;) {
    // After the wait, so that a request that follows a revocation is never delivered.
    TIDELINE_CHECK_OK(review_peer());
    {
      const std::lock_guard lock(mutex_);
      if (arrived > 0) session_.add_input(arrived);
      auto count = session_.decrypt(into);
      if (!count) inner_->shutdown();
      if (!count || *count > 0) return count;
    }
    TIDELINE_TRY(arrived, inner_->receive_some(session_.input_space(), deadline));
  }
}

void TlsConnection::finish(SteadyTime deadline) {
  {
    const std::lock_guard lock(mutex_);
    session_.close();
  }
  (void)flush(deadline);
  inner_->finish(deadline);
}

}  // namespace tideline::tls
