// Goal: a task has one reservation on a node, whatever its routes, and changes it without a new installation.
// Method: the real TaskHost and clients, with three nodes in one process. Their status shows what is reserved.
#include <gmock/gmock.h>

#include "node/daemon/nodes_fixture.h"
#include "runtime/deploy/task_host.h"

namespace tideline {
namespace {

class Accounts : public NodesTest {
 protected:
  static constexpr std::size_t kGateway = 1, kServer = 2;

  static NodeShares percent(std::uint32_t gateway, std::uint32_t server = 0) {
    return {{"gateway", {.compute_ppm = 10'000 * gateway}}, {"server", {.compute_ppm = 10'000 * server}}};
  }
  PlanRoute split(std::uint32_t gateway, std::uint32_t server) const {
    PlanRoute route{plan(), percent(gateway, server)};
    route.plan.route = {"camera", "gateway", "server", "gateway", "camera"};
    for (std::uint32_t at = 0; at < 3; ++at) route.plan.segments[at].at = at;
    return route;
  }
  PlanRoute local(std::uint32_t gateway) const {
    PlanRoute route{all_on("gateway"), percent(gateway)};
    route.plan.route = {"camera", "gateway", "camera"};
    route.plan.segments.front().at = 1;
    return route;
  }
  TaskHost new_host(TaskAccount account = {}) {
    return {loaded_, *transport_, {.model = {.account = std::move(account)}, .dispatch = dispatch::DispatchOptions()}};
  }
  // The error's message, if there is one. The routes after the first `planned` are standbys.
  std::string apply(TaskHost& host, const std::vector<ModelRoute>& routes, std::size_t planned = 1) {
    DispatchTerms terms{.routes = std::vector<dispatch::RouteTerms>(planned)};
    terms.routes.resize(routes.size(), {.share = 0});
    const auto report = host.apply(routes, cluster_, {}, terms);
    segments_ = report ? report->segments : 0;
    return report ? "" : report.error().message;
  }
  bool has_reserved(std::uint32_t gateway, std::uint32_t server) {
    return soon(
        [&] { return status(kGateway).reserved_ppm == 10'000 * gateway && status(kServer).reserved_ppm == 10'000 * server; });
  }
  bool runs(const TaskHost& host) const { return host.open_stream()->run({.inputs = borrow_inputs(inputs_)}).has_value(); }

  const LoadedModel loaded_ = load_model_bytes(*zoo_model("lenet5", 1), "lenet5", {}, {}).value();
  std::uint32_t segments_ = 0;  // that the last apply() has deployed
};

TEST_F(Accounts, ATaskAndItsEditDoNotCompete) {
  {
    TaskHost edited = new_host({.id = 7});
    {
      TaskHost host = new_host({.id = 7}), other = new_host();
      ASSERT_EQ(apply(host, {split(80, 50)}), "");
      ASSERT_EQ(apply(edited, {local(70)}), "");
      EXPECT_TRUE(has_reserved(80, 50));
      EXPECT_THAT(apply(other, {local(70)}), testing::HasSubstr("80.0 % is already reserved"));
    }
    EXPECT_TRUE(has_reserved(70, 0));
  }
  EXPECT_TRUE(has_reserved(0, 0));
}

TEST_F(Accounts, ARouteAndItsStandbyChangeRolesWithoutAnInstallation) {
  TaskHost host = new_host();
  ASSERT_EQ(apply(host, {split(60, 50), local(0)}), "");
  ASSERT_EQ(apply(host, {local(90), split(0, 0)}), "");
  EXPECT_EQ(segments_, 0U);
  EXPECT_TRUE(has_reserved(90, 0));
  ASSERT_EQ(apply(host, {split(20, 30), local(0)}), "");
  EXPECT_EQ(segments_, 0U);
  EXPECT_TRUE(has_reserved(20, 30));
  EXPECT_TRUE(runs(host));
}

TEST_F(Accounts, TheSharesOfReplicasAddUp) {
  TaskHost host = new_host();
  ASSERT_EQ(apply(host, {split(80, 50), local(0)}), "");
  ASSERT_EQ(apply(host, {local(50), split(40, 20)}, 2), "");
  EXPECT_TRUE(has_reserved(90, 20));
  // The gateway may not have ended the first route's session yet.
  ASSERT_TRUE(soon([&] { return apply(host, {split(80, 50)}).empty(); }));
  EXPECT_TRUE(has_reserved(80, 50));
}

TEST_F(Accounts, TwoTasksExchangeFullNodesAndKeepRunning) {
  TaskHost first = new_host(), second = new_host();
  ASSERT_EQ(apply(first, {split(10, 90)}), "");
  ASSERT_EQ(apply(second, {local(90)}), "");
  EXPECT_NE(apply(first, {local(90)}), "");
  EXPECT_TRUE(runs(first));
  EXPECT_EQ(apply(second, {split(10, 90)}), "");
  EXPECT_TRUE(soon([&] { return apply(first, {local(90)}).empty(); }));
  EXPECT_TRUE(has_reserved(100, 90));
}

TEST_F(Accounts, ARouteThatHasYieldedGetsItsSharesBack) {
  TaskHost host = new_host(), other = new_host();
  ASSERT_EQ(apply(host, {split(10, 90)}), "");
  ASSERT_EQ(apply(other, {local(50)}), "");
  EXPECT_NE(apply(host, {local(90)}), "");
  EXPECT_TRUE(has_reserved(60, 0));
  EXPECT_EQ(apply(host, {split(10, 90)}), "");
  EXPECT_TRUE(has_reserved(60, 90));
}

TEST_F(Accounts, ARefusedCutLeavesNoShareBehind) {
  TaskHost host = new_host(), other = new_host();
  ASSERT_EQ(apply(host, {split(10, 50)}), "");
  ASSERT_EQ(apply(other, {local(50)}), "");
  PlanRoute deeper = split(90, 40);
  ++deeper.plan.segments[kGateway].last_block;
  ++deeper.plan.segments[kServer].first_block;
  EXPECT_THAT(apply(host, {deeper}), testing::HasSubstr("already reserved"));
  EXPECT_EQ(apply(host, {local(30), split(0, 0)}), "");
  EXPECT_TRUE(has_reserved(80, 0));
}

TEST_F(Accounts, ARelayedRefusalNamesItsNode) {
  TaskHost host = new_host(), other = new_host();
  ASSERT_EQ(apply(host, {split(50, 10)}), "");
  ASSERT_EQ(apply(other, {split(0, 80)}), "");
  EXPECT_THAT(apply(host, {split(20, 50)}), testing::StartsWith("node server: cannot reserve 50.0 %"));
  EXPECT_TRUE(has_reserved(20, 90));
}

TEST_F(Accounts, ANodeThatHasRestartedGetsThePlanWithItsNewShare) {
  TaskHost host = new_host();
  ASSERT_EQ(apply(host, {split(10, 10)}), "");
  nodes_[kServer].reset();
  start(kServer);
  EXPECT_TRUE(soon([&] { return apply(host, {split(20, 30)}).empty(); }));
  EXPECT_TRUE(has_reserved(20, 30));
}

TEST_F(Accounts, ASupersededCoordinatorChangesNoReservation) {
  const auto in_term = [](std::uint64_t term) {
    return TaskAccount{7, [term](Peer&, const Patience&) {
                         return std::optional(wire::FleetClaim{sha256("fleet"), term, term});
                       }};
  };
  TaskHost stale = new_host(in_term(1)), leader = new_host(in_term(2));
  for (TaskHost* host : {&stale, &leader})
    for (const std::uint32_t share : {10U, 20U}) ASSERT_EQ(apply(*host, {split(share, share)}), "");
  EXPECT_THAT(apply(stale, {split(90, 90)}), testing::HasSubstr("another coordinator leads this fleet"));
  EXPECT_TRUE(has_reserved(20, 20));
}

TEST_F(Accounts, ReserveNeedsItsSessionStagesAndNextNode) {
  const wire::SessionId session = wire::random_session_id();
  RawCaller control(*transport_, options_[0].listen, wire::ConnectionKind::kControl, session);
  for (const wire::Reserve& request : {wire::Reserve{}, wire::Reserve{.session = session, .stages = {{}}},
                                       wire::Reserve{.session = session, .path = {"gateway"}}}) {
    const auto reply = control.ask<wire::Pong>(1, request);
    ASSERT_FALSE(reply);
    EXPECT_EQ(reply.error().code, ErrorCode::kNotFound);
  }
}

}  // namespace
}  // namespace tideline
