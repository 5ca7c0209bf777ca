#include "net/authority/issuer_connection.h"

#include "net/transport/tls.h"

namespace tideline::authority {
namespace {

// As in ask_issuer().
constexpr std::chrono::milliseconds kNewConnectWait{10'000}, kNewReplyWait{60'000};

}  // namespace

Result<Reply> IssuerConnection::ask(const Address& issuer, const Request& request, const CancelToken& cancel) {
  const std::pair ends{issuer, credentials_->identity().serial};
  if (connection_ && ends == ends_ && !connection_->ended())
    if (auto reply = exchange(request, kKeptReplyWait, cancel)) return reply;
  connection_.reset();
  ends_ = ends;
  transport_ = make_tls_transport(credentials_, {});
  TIDELINE_TRY(connection_, connect_to_issuer(*transport_, issuer, deadline_in(kNewConnectWait), cancel));
  connection_->rely_on_heartbeats();
  auto reply = exchange(request, kNewReplyWait, cancel);
  if (!reply || reply->error) connection_.reset();
  return reply;
}

Result<std::string> IssuerConnection::download(const Address& issuer, const Download& piece, const CancelToken& cancel) {
  TIDELINE_TRY(const Reply reply, ask(issuer, {.download = piece}, cancel));
  if (reply.error) return *reply.error;
  auto bytes = [&] {
    const auto watch = cancel.watch([this] { connection_->shutdown(); });
    return receive_message(*connection_, piece.bytes, deadline_in(kNewReplyWait));
  }();
  if (!bytes) connection_.reset();
  return bytes;
}

Result<Reply> IssuerConnection::exchange(const Request& request, std::chrono::milliseconds timeout, const CancelToken& cancel) {
  const auto watch = cancel.watch([this] { connection_->shutdown(); });
  const SteadyTime deadline = deadline_in(timeout);
  TIDELINE_CHECK_OK(send_message(*connection_, encode(request), deadline));
  TIDELINE_TRY(const std::string body, receive_message(*connection_, kReplyBytesMax, deadline));
  return decode_reply(body);
}

}  // namespace tideline::authority
