// Issuer: the service of `tideline trust serve`. It exchanges tokens for certificates, renews certificates, and hands out the
// revocation list. It keeps no state outside the authority's folder, so other commands take effect at once.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>

#include "core/base/log.h"
#include "core/platform/thread_pool.h"
#include "net/authority/protocol.h"

namespace tideline::authority {

// What a site adds to its issuer. Each may be null, and is called on any thread, before the host gets its reply.
struct IssuerHooks {
  // `peer`: the HOST:PORT that the host has connected from.
  using OnHost = std::function<void(const trust::Identity& host, const std::string& peer)>;
  OnHost on_join = nullptr;
  OnHost on_refresh = nullptr;         // only for a host that has presented a valid certificate
  MemberCheck check_member = nullptr;  // before a late renewal
  bool has_one_node_per_name = false;  // a node that joins revokes its predecessors (succession.h)
  // These serve the role site. The first returns Reply::orders, and the second at least one byte. Their errors go to the site.
  std::function<Result<std::string>(const trust::Identity& site, const std::string& report)> on_report = nullptr;
  std::function<Result<std::string>(const trust::Identity& site, const Download& piece)> on_download = nullptr;
};

class Issuer {
 public:
  static Result<std::unique_ptr<Issuer>> listen(Authority authority, const Address& address, IssuerHooks hooks = {});

  Address address() const { return listener_->address(); }
  // Serves until `stop`. Call once.
  void run(const CancelToken& stop);

 private:
  // Of each kind, with and without a certificate. A further one closes the oldest, so stalled clients cannot block others.
  static constexpr std::size_t kClientsMax = 64;
  // Sites count by name instead, so that none can displace another: one connection for reports, and one for a download.
  static constexpr std::size_t kSiteClientsMax = 2;
  static constexpr std::size_t kConnectionsMax = 2 * kClientsMax + kSitesMax * kSiteClientsMax;
  using Clients = std::deque<std::weak_ptr<Connection>>;  // the oldest first

  explicit Issuer(Authority authority) : authority_(std::move(authority)) {}
  void admit(std::unique_ptr<Connection> accepted);
  void serve(Connection& connection);
  Result<std::string> piece_for(const Download& download, const Connection& connection) const;
  Reply respond(const Request& request, const Connection& connection);
  Result<std::string> certificate_for(const Request& request, const Connection& connection);
  Result<std::string> renew_late(const LateRenewal& request, const Connection& connection);
  Result<std::string> revocations_after(std::int64_t number);

  const Authority authority_;
  IssuerHooks hooks_;
  std::unique_ptr<Transport> transport_;
  std::unique_ptr<Listener> listener_;
  std::map<std::string, Clients> clients_;  // of run()'s thread; by kind
  LogLimit refusals_;
  LogLimit failures_;
  std::mutex list_mutex_;
  // Guarded by list_mutex_: the revocation list as last parsed.
  std::string list_pem_;
  std::int64_t list_number_ = 0;
  ThreadPool pool_{kConnectionsMax};
};

// An Issuer that serves on a thread of its own until it is destroyed.
class RunningIssuer {
 public:
  static Result<std::unique_ptr<RunningIssuer>> start(Authority authority, const Address& address, IssuerHooks hooks = {});
  ~RunningIssuer() { stop_.cancel(); }

  // As it was given.
  const Address& address() const { return address_; }

 private:
  Address address_;
  std::unique_ptr<Issuer> issuer_;
  const CancelToken stop_;
  ThreadPool pool_{1};
};

}  // namespace tideline::authority
