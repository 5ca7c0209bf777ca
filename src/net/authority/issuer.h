// Issuer: the service of `tideline trust serve`. It exchanges tokens for certificates, renews certificates, and hands out the
// revocation list. It keeps no state outside the authority's folder, so other commands take effect at once.
#pragma once

#include <array>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>

#include "core/base/log.h"
#include "core/platform/thread_pool.h"
#include "net/authority/protocol.h"

namespace tideline::authority {

class Issuer {
 public:
  // Called on any thread, before the host gets its certificate. `peer`: the HOST:PORT that it has connected from.
  using OnJoin = std::function<void(const trust::Identity& joined, const std::string& peer)>;
  static Result<std::unique_ptr<Issuer>> listen(Authority authority, const Address& address, OnJoin on_join = {});

  Address address() const { return listener_->address(); }
  // Serves until `stop`. Call once.
  void run(const CancelToken& stop);

 private:
  // Of each kind, with and without a certificate. A further one closes the oldest, so stalled clients cannot block others.
  static constexpr std::size_t kClientsMax = 64;

  explicit Issuer(Authority authority) : authority_(std::move(authority)) {}
  void admit(std::unique_ptr<Connection> accepted);
  void serve(Connection& connection);
  Reply respond(const Request& request, const Connection& connection);
  Result<std::string> certificate_for(const Request& request, const Connection& connection);
  Result<std::string> revocations_after(std::int64_t number);

  const Authority authority_;
  OnJoin on_join_;
  std::unique_ptr<Transport> transport_;
  std::unique_ptr<Listener> listener_;
  std::array<std::deque<std::weak_ptr<Connection>>, 2> clients_;  // of run()'s thread; the oldest first
  LogLimit refusals_;
  LogLimit failures_;
  std::mutex list_mutex_;
  // Guarded by list_mutex_: the revocation list as last parsed.
  std::string list_pem_;
  std::int64_t list_number_ = 0;
  ThreadPool pool_{2 * kClientsMax};
};

}  // namespace tideline::authority
