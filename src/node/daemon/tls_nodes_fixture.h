// The nodes of nodes_fixture.h over TLS on loopback, with a test authority and callers of each role.
#pragma once

#include <map>
#include <memory>
#include <string>

#include <gmock/gmock.h>

#include "net/transport/tls.h"
#include "net/trust/authority_fixture.h"
#include "node/daemon/nodes_fixture.h"

namespace tideline {

class TlsNodesTest : public NodesTest {
 protected:
  void SetUp() override {
    NodesTest::SetUp();
    if (HasFatalFailure()) return;
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
      options_[i].listen = nodes_[i]->address();
      cluster_.nodes[i].port = options_[i].listen.port;
    }
  }
  void TearDown() override { nodes_.clear(); }
  void change(NodeOptions& options) override {
    options.listen.port = 0;
    options.access.credentials = authority_.credentials(options.name, trust::Role::kNode);
  }
  Transport& transport_of(std::size_t i) override { return as(options_[i].name, trust::Role::kNode); }
  // At the same address, with options_[i].
  void restart(std::size_t i) {
    nodes_[i].reset();
    start(i);
  }

  Transport& as(const std::string& name, trust::Role role = trust::Role::kCaller) {
    auto& transport = transports_[{name, role}];
    if (!transport) transport = make_tls_transport(authority_.credentials(name, role), {});
    return *transport;
  }
  RawCaller connect(Transport& transport, std::size_t node, const wire::SessionId& session = wire::random_session_id()) {
    return {transport, options_[node].listen, wire::ConnectionKind::kData, session, "caller"};
  }
  wire::Forward::Hop hop(std::size_t node) const { return {options_[node].name, to_string(options_[node].listen)}; }
  static SteadyTime later() { return deadline_in(std::chrono::seconds(60)); }

  trust::TestAuthority authority_;
  std::map<std::pair<std::string, trust::Role>, std::unique_ptr<Transport>> transports_;
};

// Whether the result is an error with that code, whose message contains `text` and no address.
template <class T>
testing::AssertionResult fails_with(const Result<T>& result, ErrorCode code, std::string_view text) {
  if (result) return testing::AssertionFailure() << "it succeeded";
  const Error& error = result.error();
  if (error.code == code && error.message.find(text) != std::string::npos && error.message.find("127.0.0.1") == std::string::npos)
    return testing::AssertionSuccess();
  return testing::AssertionFailure() << to_string(error.code) << ": " << error.message;
}

}  // namespace tideline
