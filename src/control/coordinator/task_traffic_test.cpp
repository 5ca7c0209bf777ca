#include "control/coordinator/task_traffic.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace tideline::fleet {
namespace {

TEST(TaskTraffic, EachRouteOfADividedTaskMeasuresItsGateway) {
  TaskTraffic traffic;
  traffic.expect({{"gateway", {.is_last = true, .by_route = {{{"", true}, Millis(200)}, {{"bottleneck", false}, Millis(100)}}}}});
  RunAnswer result{.outputs = {}, .stages = {{.node = "gateway", .compute = Millis(400)}}};
  traffic.answered(Millis(0), Millis(1000), result);
  result.origin.variant = "bottleneck";
  result.stages.push_back({.node = "server", .compute = Millis(10)});
  traffic.answered(Millis(0), Millis(1000), result);
  EXPECT_THAT(traffic.take_samples(),
              testing::ElementsAre(testing::Field(&adapt::Sample::value, 2), testing::Field(&adapt::Sample::value, 4)));
}

TEST(TaskTraffic, MissesCountThroughADeploymentAndADetourEndsWithAPlannedResultOrOtherNodes) {
  using testing::FieldsAre, testing::Optional;
  ManualClock clock;
  TaskTraffic traffic(clock);
  const std::vector<StageReport> standby{{.node = "gateway", .compute = Millis(400)}},
      planned{{.node = "server", .compute = Millis(400)}};
  const auto deploy = [&](const std::string& server) { traffic.expect({{server, {.compute = Millis(100), .is_last = true}}}); };
  const auto answer = [&](const std::vector<StageReport>& stages, const std::vector<StageReport>& overtaken = {}) {
    clock.advance(std::chrono::seconds(1));
    traffic.answered(Millis(500), Millis(450), {.outputs = {}, .stages = stages, .overtaken = overtaken});
  };
  deploy("server");
  traffic.timed_out();
  traffic.expect_change();
  answer(standby, planned);
  EXPECT_TRUE(traffic.is_late());
  EXPECT_TRUE(traffic.take_samples().empty());
  deploy("server");
  answer(standby);
  EXPECT_THAT(traffic.detour(), Optional(FieldsAre(Millis(2000), Millis(1000))));
  answer(planned);
  EXPECT_FALSE(traffic.detour());
  answer(standby);
  deploy("other");
  EXPECT_FALSE(traffic.detour());
}

// By the plan a request takes 100 ms on the gateway, 120 ms on the uplink and 20 ms on the server.
class OffloadedTraffic : public testing::Test {
 protected:
  static constexpr SiteResource kOnUplink{0, 1};

  OffloadedTraffic() {
    const Link link{.from = NodeId{0}, .to = NodeId{1}, .bytes_per_s = 150'000, .rtt = Millis(20)};
    traffic_.expect({{"gateway", {.compute = Millis(100)}},
                     {"server", {.node = 1, .compute = Millis(20), .is_last = true, .uplink = std::pair(0U, link)}}});
  }

  // Without latency, because a result that is older than the plan does not count.
  void answer(Millis overdue) { traffic_.answered(Millis(0), -overdue, {.outputs = {}, .stages = {gateway_, server_}}); }

  TaskTraffic traffic_;
  StageReport gateway_{.node = "gateway", .compute = Millis(100), .send = Millis(120), .bytes = 15'000};
  StageReport server_{.node = "server", .compute = Millis(20), .overhead = Millis(1), .receive = Millis(90)};
};

TEST_F(OffloadedTraffic, LatenessIsBlamedOnWhereTheTimeWasLost) {
  gateway_.queue = Millis(1500);
  server_.compute *= 6;
  answer(Millis(800));
  answer(Millis(800));
  EXPECT_TRUE(traffic_.is_late());
  EXPECT_EQ(traffic_.is_delayed_by(kOnUplink), false);
  traffic_.timed_out();
  EXPECT_EQ(traffic_.is_delayed_by(kOnUplink), std::nullopt);
  gateway_.send += Millis(900);
  answer(Millis(1700));
  EXPECT_EQ(traffic_.is_delayed_by(kOnUplink), true);
}

TEST_F(OffloadedTraffic, AResultWithoutItsWaitsClearsNothing) {
  gateway_ = {.node = "gateway", .compute = Millis(120)};
  server_ = {.node = "server", .compute = Millis(120)};
  answer(Millis(800));
  EXPECT_EQ(traffic_.is_delayed_by(kOnUplink), std::nullopt);
}

TEST_F(OffloadedTraffic, ATransferMeasuresTheBandwidthWithoutItsWaitInAQueue) {
  const auto bandwidth = [&](Millis receive) {
    server_.receive = receive;
    answer(Millis(0));
    for (const adapt::Sample& sample : traffic_.take_samples())
      if (sample.kind == adapt::Sample::Kind::kBandwidth) return sample.value;
    return 0.0;
  };
  gateway_.send = Millis(1000);
  EXPECT_DOUBLE_EQ(bandwidth(Millis(90)), 1);
  EXPECT_DOUBLE_EQ(bandwidth(Millis(360)), 0.25);
  // It was read from a buffer, and gives no sample.
  EXPECT_DOUBLE_EQ(bandwidth(Millis(0.1)), 0);
}

}  // namespace
}  // namespace tideline::fleet
