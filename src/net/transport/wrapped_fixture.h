// For tests: a transport whose connections are wrapped in others, which look into what they carry or bend it.
//
//   WrappedTransport taped(*loopback, [&](std::unique_ptr<Connection> inner) { return std::make_unique<Taped>(std::move(inner));
//   });
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "net/transport/transport.h"

namespace tideline {

// Passes everything on; override what is to be different.
class WrappedConnection : public Connection {
 public:
  explicit WrappedConnection(std::unique_ptr<Connection> inner) : inner_(std::move(inner)) {}
  Status send(ConstPieces pieces, SteadyTime deadline) override { return inner_->send(pieces, deadline); }
  Status receive(Pieces pieces, SteadyTime deadline) override { return inner_->receive(pieces, deadline); }
  Result<std::size_t> receive_some(std::span<std::byte> into, SteadyTime deadline) override {
    return inner_->receive_some(into, deadline);
  }
  void shutdown() override { inner_->shutdown(); }
  void finish(SteadyTime deadline) override { inner_->finish(deadline); }
  bool ended() const override { return inner_->ended(); }
  std::string peer() const override { return inner_->peer(); }
  ConnectionCounters counters() const override { return inner_->counters(); }
  std::uint64_t arrived_bytes() const override { return inner_->arrived_bytes(); }
  const trust::Identity* identity() const override { return inner_->identity(); }

 private:
  const std::unique_ptr<Connection> inner_;
};

// `inner` must outlive it.
class WrappedTransport final : public Transport {
 public:
  using Wrap = std::function<std::unique_ptr<Connection>(std::unique_ptr<Connection>)>;
  WrappedTransport(Transport& inner, Wrap wrap) : inner_(inner), wrap_(std::move(wrap)) {}

  Result<std::unique_ptr<Connection>> connect(const Address& address, SteadyTime deadline, const CancelToken* cancel) override {
    TIDELINE_TRY(auto connection, inner_.connect(address, deadline, cancel));
    return wrap_(std::move(connection));
  }
  Result<std::unique_ptr<Listener>> listen(const Address& address) override {
    TIDELINE_TRY(auto listener, inner_.listen(address));
    return std::unique_ptr<Listener>(std::make_unique<Listening>(wrap_, std::move(listener)));
  }

 private:
  class Listening final : public Listener {
   public:
    Listening(Wrap wrap, std::unique_ptr<Listener> inner) : wrap_(std::move(wrap)), inner_(std::move(inner)) {}
    Result<std::unique_ptr<Connection>> accept(SteadyTime deadline) override {
      TIDELINE_TRY(auto connection, inner_->accept(deadline));
      return wrap_(std::move(connection));
    }
    Address address() const override { return inner_->address(); }
    void shutdown() override { inner_->shutdown(); }

   private:
    const Wrap wrap_;
    const std::unique_ptr<Listener> inner_;
  };
  Transport& inner_;
  const Wrap wrap_;
};

}  // namespace tideline
