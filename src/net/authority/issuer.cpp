#include "net/authority/issuer.h"

#include <fmt/format.h>

#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "core/platform/private_file.h"
#include "net/authority/folder.h"
#include "net/authority/succession.h"
#include "net/transport/tls.h"
#include "net/trust/credentials.h"
#include "net/trust/revocations.h"

namespace tideline::authority {
namespace {

constexpr Seconds kRequestTimeout{10};
// Nodes ask at least once a minute.
constexpr Seconds kNextRequestTimeout{90};
constexpr Seconds kSendTimeout{45};
constexpr Seconds kCloseTimeout{2};
// Of the issuer's own certificate.
constexpr Seconds kSelfCheckPeriod{60};
constexpr std::chrono::milliseconds kAcceptPause{20};

// Whether `pem` lacks revocations of the earlier list, as after a restore from a backup.
Result<bool> has_lost_entries(const std::string& pem, const std::string& earlier) {
  TIDELINE_TRY(const auto lists, trust::parse_revocation_lists(pem));
  TIDELINE_TRY(const auto earlier_lists, trust::parse_revocation_lists(earlier));
  return trust::Revocations(*lists.front()).count_missing(trust::Revocations(*earlier_lists.front())) > 0;
}

// Only a handshake checks a certificate's validity period, so each renewal needs a new connection.
bool may_ask_again(const Connection& connection) {
  const trust::Identity* peer = connection.identity();
  return peer != nullptr && (peer->role == trust::Role::kNode || peer->role == trust::Role::kSite) &&
         trust::wall_now() < renewal_time(*peer);
}

// Null unless the peer is one.
const trust::Identity* site_of(const Connection& connection) {
  const trust::Identity* peer = connection.identity();
  return peer != nullptr && peer->role == trust::Role::kSite ? peer : nullptr;
}

Error not_a_site() { return {ErrorCode::kPermissionDenied, "only the sites of a server send reports and download models"}; }

}  // namespace

Result<std::unique_ptr<Issuer>> Issuer::listen(Authority authority, const Address& address, IssuerHooks hooks) {
  // A `revoke` may have ended between the ledger and the list.
  TIDELINE_CHECK_OK(authority.publish_revocations());
  TIDELINE_TRY(const std::string folder, authority.refresh_issuer_folder());
  TIDELINE_TRY(auto credentials, trust::Credentials::open(folder));
  std::unique_ptr<Issuer> issuer(new Issuer(std::move(authority)));
  issuer->hooks_ = std::move(hooks);
  TIDELINE_CHECK_OK(issuer->revocations_after(0));
  issuer->transport_ =
      make_tls_transport(std::move(credentials), {.tcp = {.connections_max = kConnectionsMax}, .anonymous_clients = true});
  TIDELINE_TRY(issuer->listener_, issuer->transport_->listen(address));
  return issuer;
}

Result<std::unique_ptr<RunningIssuer>> RunningIssuer::start(Authority authority, const Address& address, IssuerHooks hooks) {
  auto running = std::make_unique<RunningIssuer>();
  running->address_ = address;
  TIDELINE_TRY(running->issuer_, Issuer::listen(std::move(authority), address, std::move(hooks)));
  if (!running->pool_.post([self = running.get()] { self->issuer_->run(self->stop_); }))
    return Error{ErrorCode::kOverloaded, "cannot start a thread"};
  return running;
}

void Issuer::run(const CancelToken& stop) {
  const auto watch = stop.watch([this] { listener_->shutdown(); });
  SteadyTime next_check = deadline_in(kSelfCheckPeriod);
  while (!stop.cancelled()) {
    guarded("accepting a client of the issuer", [&] {
      if (std::chrono::steady_clock::now() >= next_check) {
        next_check = deadline_in(kSelfCheckPeriod);
        if (const auto refreshed = authority_.refresh_issuer_folder(); !refreshed)
          log(LogLevel::kWarning, "cannot renew the issuer's own certificate: " + refreshed.error().message);
        // To know the list also while no host asks for it.
        (void)revocations_after(0);
      }
      auto accepted = listener_->accept(next_check);
      if (accepted) return admit(std::move(*accepted));
      if (accepted.error().code == ErrorCode::kDeadlineExceeded || stop.cancelled()) return;
      failures_.log(LogLevel::kWarning, accepted.error().message);
      stop.wait_for(kAcceptPause);
    });
  }
  for (const auto& [kind, clients] : clients_)
    for (const auto& client : clients)
      if (const auto open = client.lock()) open->shutdown();
  pool_.finish();
  // A backup may have been restored since the last request.
  (void)revocations_after(0);
}

void Issuer::admit(std::unique_ptr<Connection> accepted) {
  const std::shared_ptr<Connection> connection = std::move(accepted);
  const trust::Identity* const site = site_of(*connection);
  Clients& kind = clients_[site != nullptr ? "site " + site->name : connection->identity() != nullptr ? "member" : "anonymous"];
  std::erase_if(kind, [](const std::weak_ptr<Connection>& client) { return client.expired(); });
  if (kind.size() >= (site != nullptr ? kSiteClientsMax : kClientsMax)) {
    if (const auto oldest = kind.front().lock()) oldest->shutdown();
    kind.pop_front();
  }
  kind.push_back(connection);
  if (!pool_.post([this, connection] { serve(*connection); })) failures_.log(LogLevel::kWarning, "cannot start a thread");
}

void Issuer::serve(Connection& connection) {
  for (bool is_first = true;; is_first = false) {
    const auto body =
        receive_message(connection, kRequestBytesMax, deadline_in(is_first ? kRequestTimeout : kNextRequestTimeout));
    if (!body && body.error().code != ErrorCode::kCorrupt) return;
    if (!is_first && !may_ask_again(connection)) return;
    const Result<Request> request = body ? decode_request(*body) : body.error();
    Reply reply;
    Result<std::string> piece = std::string();
    if (!request)
      reply.error = request.error();
    else if (!request->download)
      reply = respond(*request, connection);
    else if (piece = piece_for(*request->download, connection); !piece)
      reply.error = piece.error();
    if (reply.error) refusals_.log(LogLevel::kWarning, fmt::format("refused {}: {}", connection.peer(), reply.error->message));
    if (!send_message(connection, encode(reply), deadline_in(kSendTimeout))) return;
    if (piece && !piece->empty() && !send_message(connection, *piece, deadline_in(kSendTimeout))) return;
    if (reply.error || !may_ask_again(connection)) return connection.finish(deadline_in(kCloseTimeout));
    connection.rely_on_heartbeats();
  }
}

Result<std::string> Issuer::piece_for(const Download& download, const Connection& connection) const {
  const trust::Identity* const site = site_of(connection);
  if (site == nullptr || !hooks_.on_download) return not_a_site();
  return hooks_.on_download(*site, download);
}

Reply Issuer::respond(const Request& request, const Connection& connection) {
  // Local causes name local files, which are not for clients. A client retries kOverloaded.
  const auto for_client = [this](const Error& error) {
    if (is_denial(error.code)) return error;
    failures_.log(LogLevel::kError, error.message);
    return Error{ErrorCode::kOverloaded, "the issuer cannot use its authority now; see the issuer's log"};
  };
  Reply reply;
  auto revoked = revocations_after(request.join ? 0 : request.revocation_number);
  if (!revoked) return {.error = for_client(revoked.error())};
  auto certificate = certificate_for(request, connection);
  if (certificate)
    reply.certificate = std::move(*certificate);
  else
    reply.error = for_client(certificate.error());
  if (request.join && reply.error) return reply;
  reply.revoked = std::move(*revoked);
  if (request.join) reply.authority = authority_.root_pem();
  if (request.report.empty() || reply.error) return reply;
  const trust::Identity* const site = site_of(connection);
  auto orders = site != nullptr && hooks_.on_report ? hooks_.on_report(*site, request.report) : not_a_site();
  if (orders)
    reply.orders = std::move(*orders);
  else
    reply.error = orders.error();
  return reply;
}

// Our clock decides when a renewal is due, because the client may have none.
Result<std::string> Issuer::certificate_for(const Request& request, const Connection& connection) {
  const trust::Identity* peer = connection.identity();
  if (peer == nullptr && request.late_renewal) return renew_late(*request.late_renewal, connection);
  if (peer != nullptr && !request.join && hooks_.on_refresh) hooks_.on_refresh(*peer, connection.peer());
  if (!request.join && (peer == nullptr || trust::wall_now() < renewal_time(*peer))) return std::string();
  TIDELINE_TRY(const CertificateRecord record, request.join ? authority_.redeem(*request.join) : authority_.renew(peer->serial));
  const trust::Identity& issued = record.identity;
  if (request.join && hooks_.has_one_node_per_name) TIDELINE_CHECK_OK(revoke_predecessors(authority_, issued));
  if (!request.join && issued.serial == peer->serial) return std::string();
  log(LogLevel::kInfo,
      fmt::format("{} '{}' {} from {}: serial {}, valid until {}", to_string(issued.role), issued.name,
                  request.join ? "joined" : "renewed", connection.peer(), issued.serial, trust::format_time(issued.not_after)));
  if (request.join && hooks_.on_join) hooks_.on_join(issued, connection.peer());
  return record.pem;
}

Result<std::string> Issuer::renew_late(const LateRenewal& request, const Connection& connection) {
  TIDELINE_TRY(const std::optional<CertificateRecord> record, authority_.renew_late(request, hooks_.check_member));
  if (!record) return std::string();
  const trust::Identity& issued = record->identity;
  log(LogLevel::kWarning,
      fmt::format("{} '{}' renewed its expired certificate {} from {}: serial {}, valid until {}", to_string(issued.role),
                  issued.name, request.serial, connection.peer(), issued.serial, trust::format_time(issued.not_after)));
  return record->pem;
}

Result<std::string> Issuer::revocations_after(std::int64_t number) {
  const std::lock_guard lock(list_mutex_);
  Result<std::string> stored = authority_.revocation_list_pem();
  if (!stored && stored.error().code == ErrorCode::kNotFound) {
    TIDELINE_CHECK_OK(authority_.publish_revocations());
    stored = authority_.revocation_list_pem();
  }
  TIDELINE_TRY(std::string pem, std::move(stored));
  if (pem != list_pem_ && !list_pem_.empty()) {
    TIDELINE_TRY(const bool is_restored, has_lost_entries(pem, list_pem_));
    if (is_restored) {
      // The authority takes the entries of all lists in that file into its ledger.
      TIDELINE_CHECK_OK(write_private_file(file_in(authority_.folder(), trust::kRevokedFile), list_pem_ + pem));
      TIDELINE_CHECK_OK(authority_.publish_revocations());
      TIDELINE_TRY(pem, authority_.revocation_list_pem());
    }
  }
  if (pem != list_pem_) {
    TIDELINE_TRY(const auto lists, trust::parse_revocation_lists(pem));
    list_number_ = trust::number_of(*lists.front());
    list_pem_ = std::move(pem);
  }
  return list_number_ > number ? list_pem_ : std::string();
}

}  // namespace tideline::authority
