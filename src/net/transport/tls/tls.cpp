#include "net/transport/tls.h"

#include <optional>

#include "net/transport/tls/connection.h"
#include "net/transport/tls/listener.h"

namespace tideline {
namespace {

class FixedTrust final : public LinkTrust {
 public:
  explicit FixedTrust(std::shared_ptr<trust::Credentials> credentials) : credentials_(std::move(credentials)) {}
  Result<std::shared_ptr<trust::Credentials>> credentials() override { return credentials_; }

 private:
  const std::shared_ptr<trust::Credentials> credentials_;
};

class TlsTransport final : public Transport {
 public:
  TlsTransport(std::shared_ptr<LinkTrust> link_trust, TlsOptions options)
      : trust_(std::move(link_trust)), anonymous_clients_(options.anonymous_clients) {
    // Handshakes must not use up the connections of authenticated peers. One more is accepted before the oldest is dropped.
    options.tcp.connections_max += tls::handshakes_max() + 1;
    tcp_ = make_tcp_transport(options.tcp);
  }

  Result<std::unique_ptr<Connection>> connect(const Address& address, SteadyTime deadline, const CancelToken* cancel) override {
    TIDELINE_TRY(auto socket, tcp_->connect(address, deadline, cancel));
    if (trust_->is_plain(socket->descriptor(), trust::Side::kClient)) return socket;
    TIDELINE_TRY(auto credentials, trust_->credentials_for(address));
    auto connection =
        std::make_unique<tls::TlsConnection>(std::move(socket), std::move(credentials), trust::Side::kClient, false);
    std::optional<CancelToken::Watch> watch;
    if (cancel != nullptr) watch.emplace(cancel->source(), [raw = connection.get()] { raw->shutdown(); });
    const Status done = connection->handshake(deadline, *trust_);
    watch.reset();
    if (cancel != nullptr && cancel->cancelled()) return Error{ErrorCode::kCancelled, "the handshake was interrupted"};
    TIDELINE_CHECK_OK(done);
    return std::unique_ptr<Connection>(std::move(connection));
  }

  Result<std::unique_ptr<Listener>> listen(const Address& address) override {
    TIDELINE_TRY(auto listener, tcp_->listen(address));
    return tls::make_listener(std::move(listener), trust_, anonymous_clients_);
  }

 private:
  const std::shared_ptr<LinkTrust> trust_;
  const bool anonymous_clients_;
  std::unique_ptr<Transport> tcp_;
};

}  // namespace

std::unique_ptr<Transport> make_tls_transport(std::shared_ptr<trust::Credentials> credentials, const TlsOptions& options) {
  return make_guarded_transport(std::make_shared<FixedTrust>(std::move(credentials)), options);
}

std::unique_ptr<Transport> make_guarded_transport(std::shared_ptr<LinkTrust> link_trust, const TlsOptions& options) {
  return std::make_unique<TlsTransport>(std::move(link_trust), options);
}

}  // namespace tideline
