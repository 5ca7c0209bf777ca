// Goal: sessions share a control connection and their uploads, stay independent of each other, and cost no thread when idle.
// Method: a node on loopback TCP; connections, threads, bytes and writes are counted, never timed.
#include <future>

#include "core/platform/batch_scope.h"
#include "models/model/test_models.h"
#include "net/wire/link_messages.h"
#include "node/daemon/nodes_fixture.h"

namespace tideline {
namespace {

class SharedLinks : public NodesTest {
 protected:
  using Action = wire::SessionControl::Action;
  SharedLinks() { transport_ = make_tcp_transport({}); }
  void change(NodeOptions& options) override {
    options.listen.port = 0;
    options.connections_per_address_max = 40;
  }
  void SetUp() override {
    NodesTest::SetUp();
    for (std::size_t i = 0; i < nodes_.size(); ++i) cluster_.nodes[i].port = nodes_[i]->address().port;
  }
  // All at the same time. Returns how many segments they have uploaded.
  std::uint32_t add_clients(std::size_t count, const char* node) {
    std::vector<std::future<DeployReport>> reports;
    for (std::size_t i = 0; i < count; ++i) {
      ClusterClient* const client = clients_.emplace_back(std::make_unique<ClusterClient>(*transport_, cluster_)).get();
      reports.push_back(std::async(std::launch::async, [=, this] { return deploy(*client, all_on(node)).value(); }));
    }
    std::uint32_t pushed = 0;
    for (auto& report : reports) pushed += report.get().segments_pushed;
    return pushed;
  }
  static std::ptrdiff_t threads() { return std::distance(std::filesystem::directory_iterator("/proc/self/task"), {}); }
  static SteadyTime later() { return deadline_in(std::chrono::seconds(20)); }

  std::vector<std::unique_ptr<ClusterClient>> clients_;
};

// As when a fleet is reloaded with the other of two like heads, and keeps its profile.
TEST_F(SharedLinks, AChainAtAReusedAddressGetsItsOwnSegment) {
  onnx::ModelProto proto = test::chain_model(1);
  test::add_node(proto, "Relu", {"x"}, {"z"});
  test::add_output(proto, "z");
  ClusterClient client(*transport_, cluster_);
  Chain chain;
  const auto segment_for = [&](const std::string& output) {
    ModelOptions options;
    options.outputs = {output};
    Model model = test::parse(proto, options).value();
    test::set_all_shapes(model);
    chain = make_chain(model.graph(), model.sha256(), {}).value();
    Plan plan = all_on("gateway");
    chain.sha256 = plan.chain_sha256;
    plan.model_sha256 = model.sha256();
    plan.segments.front().last_block = 0;
    return client.push(model, chain, plan, {}, {}).value().parts.back().program.stages.front().segment.value();
  };
  EXPECT_NE(segment_for("y"), segment_for("z"));
}

TEST_F(SharedLinks, IdleSessionsHaveOneSocketAndNoThread) {
  const std::ptrdiff_t before = threads();
  EXPECT_EQ(add_clients(8, "gateway"), 1U);
  for (int round = 0; round < 2; ++round) {
    for (const auto& client : clients_) ASSERT_TRUE(client->run(views(), {}));
    // Each of the two control connections has three.
    EXPECT_TRUE(soon([&] { return threads() <= before + 6; })) << threads() - before;
  }
  // And the control connection, and the two of status().
  EXPECT_TRUE(soon([&] { return status(1).connections == 8 + 3; }));
}

TEST_F(SharedLinks, ASessionEndsAlone) {
  add_clients(1, "server");
  add_clients(1, "gateway");
  // The one whose HELLO has opened the control connections.
  clients_.front().reset();
  EXPECT_TRUE(soon([&] { return status(2).segments_loaded == 0; }));
  EXPECT_EQ(status(1).segments_loaded, 1U);
  EXPECT_TRUE(clients_.back()->run(views(), {}));
}

TEST_F(SharedLinks, ANodeLimitsTheSessionsOfAConnection) {
  RawCaller control(*transport_, nodes_[0]->address(), wire::ConnectionKind::kControl, {});
  const auto attach = [&] {
    return control.ask<wire::Pong>(1, wire::SessionControl{Action::kAttach, wire::random_session_id()});
  };
  for (int i = 1; i < 40; ++i) ASSERT_TRUE(attach());
  EXPECT_EQ(attach().error().code, ErrorCode::kOverloaded);
  ASSERT_TRUE(control.send(0, wire::SessionControl{Action::kDetach, {}}));
  EXPECT_TRUE(attach());
}

TEST_F(SharedLinks, ALongPollEndsWithAChangeOrWithItsNode) {
  ClusterClient watcher(*transport_, cluster_);
  const auto watch = [&] {
    return watcher.watch_status(1, std::chrono::milliseconds(wire::kWatchHoldMsMax), uncancellable(later()));
  };
  ASSERT_EQ(watch().value().segments_loaded, 0U);
  add_clients(1, "gateway");
  ASSERT_EQ(watch().value().segments_loaded, 1U);
  auto held = std::async(std::launch::async, watch);
  EXPECT_EQ(held.wait_for(std::chrono::milliseconds(300)), std::future_status::timeout);
  nodes_[1].reset();
  EXPECT_EQ(held.get().error().code, ErrorCode::kDisconnected);
}

TEST_F(SharedLinks, ABatchBeyondTheCreditGivesEveryRequestItsOwnResult) {
  add_clients(1, "camera");
  ClusterClient& client = *clients_.front();
  const auto input = [&](std::size_t number) {
    const auto value = static_cast<float>(number);
    std::ranges::copy(std::as_bytes(std::span(&value, 1)), inputs_[0].data.data() + inputs_[0].data.size() / 2);
    return views();
  };
  std::vector<std::unique_ptr<ClusterClient::Ticket>> tickets;
  const BatchScope batch;
  while (tickets.size() < std::size_t{3} * wire::kCreditRequests)
    tickets.push_back(client.start(input(tickets.size()), {}).value());
  for (std::size_t i = 0; i < tickets.size(); ++i)
    EXPECT_TRUE(std::ranges::equal(client.finish(*tickets[i]).value().outputs[0].data.span(),
                                   client.run(input(i), {}).value().outputs[0].data.span()));
}

TEST_F(SharedLinks, CorkedFramesLeaveInOneWrite) {
  RawCaller data(*transport_, nodes_[0]->address(), wire::ConnectionKind::kData, {});
  const std::uint64_t writes = data.channel().connection().counters().send_calls;
  for (std::uint64_t id = 1; id <= 5; ++id) {
    data.channel().cork(id < 5);
    ASSERT_TRUE(data.send(id, wire::Ping{}));
  }
  EXPECT_EQ(data.channel().connection().counters().send_calls, writes + 1);
  for (std::uint64_t id = 1; id <= 5; ++id) EXPECT_TRUE(data.receive<wire::Pong>() && data.last_id() == id);
}

}  // namespace
}  // namespace tideline
