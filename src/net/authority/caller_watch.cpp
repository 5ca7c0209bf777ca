#include "net/authority/caller_watch.h"

#include <utility>

#include "net/authority/renewer.h"

namespace tideline::authority {
namespace {

class WatchedListener final : public Listener {
 public:
  WatchedListener(std::unique_ptr<Listener> inner, std::shared_ptr<trust::Credentials> credentials)
      : inner_(std::move(inner)), credentials_(std::move(credentials)) {}

  Result<std::unique_ptr<Connection>> accept(SteadyTime deadline) override {
    TIDELINE_TRY(std::unique_ptr<Connection> connection, inner_->accept(deadline));
    // A coordinator may reach this node only through the node on its own machine.
    if (const trust::Identity* peer = connection->identity();
        peer != nullptr && (peer->role == trust::Role::kCaller || peer->role == trust::Role::kNode))
      if (const auto from = parse_address(connection->peer())) note_caller(credentials_, from->host);
    return connection;
  }
  Address address() const override { return inner_->address(); }
  void shutdown() override { inner_->shutdown(); }

 private:
  const std::unique_ptr<Listener> inner_;
  const std::shared_ptr<trust::Credentials> credentials_;
};

class WatchedTransport final : public Transport {
 public:
  WatchedTransport(Transport& inner, std::shared_ptr<trust::Credentials> credentials)
      : inner_(inner), credentials_(std::move(credentials)) {}

  Result<std::unique_ptr<Connection>> connect(const Address& address, SteadyTime deadline, const CancelToken* cancel) override {
    return inner_.connect(address, deadline, cancel);
  }
  Result<std::unique_ptr<Listener>> listen(const Address& address) override {
    TIDELINE_TRY(auto listener, inner_.listen(address));
    return std::unique_ptr<Listener>(std::make_unique<WatchedListener>(std::move(listener), credentials_));
  }

 private:
  Transport& inner_;
  const std::shared_ptr<trust::Credentials> credentials_;
};

}  // namespace

std::unique_ptr<Transport> watch_callers(Transport& inner, std::shared_ptr<trust::Credentials> credentials) {
  return std::make_unique<WatchedTransport>(inner, std::move(credentials));
}

}  // namespace tideline::authority
