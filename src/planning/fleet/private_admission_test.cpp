// Goal: the second model of a private task stays on the source, and counts there. Method: made-up times and sizes.
#include "planning/fleet/private_admission.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "planning/fleet/replan.h"
#include "planning/fleet/test_site.h"

namespace tideline::fleet {
namespace {

// Without `private`, the idle node would run the second model ten times as fast.
constexpr const char* kPartiesSite = R"(version: 2
source: gw
nodes:
  - {name: gw, tier: edge, address: 127.0.0.1:1, memory: 1GB, slowdown: 10}
  - {name: server, tier: cloud, address: 127.0.0.1:2}
  - {name: dealer, tier: cloud, address: 127.0.0.1:3}
  - {name: idle, tier: cloud, address: 127.0.0.1:4}
links:
  - {from: gw, to: server, bandwidth: 1Gbit/s, rtt: 1ms}
  - {from: gw, to: dealer, bandwidth: 1Gbit/s, rtt: 1ms}
  - {from: gw, to: idle, bandwidth: 1Gbit/s, rtt: 1ms}
  - {from: server, to: dealer, bandwidth: 1Gbit/s, rtt: 1ms}
)";

Fleet private_cascade(int crops) {
  const std::string yaml = fmt::format(R"(version: 1
cluster: site.yaml
models: [{{name: net, file: net.onnx}}, {{name: second, file: second.onnx}}]
tasks:
  - {{name: door, model: net, source: gw, rate: 1, deadline: 1s, private: true, server: server,
     then: {{model: second, rate: {}}}}}
)",
                                       crops);
  Fleet fleet =
      parse_fleet(yaml, "fleet.yaml", [](const std::string&) { return parse_cluster(kPartiesSite, "site.yaml"); }).value();
  fleet.models.front().private_parts = std::make_shared<PrivateParts>();
  return fleet;
}

// Each model takes 100 ms on the source.
FleetProfiles cascade_profiles(const Fleet& fleet, Bytes memory = 0) {
  Profile profile{.model_name = "net", .host = "test"};
  profile.blocks = {{.name = "all", .time = Millis(10), .activation_bytes = memory}};
  profile.cuts = {{.bytes = 100}, {.bytes = 100}};
  return everywhere(fleet, profile);
}

TEST(PrivateAdmission, CountsTheTimeAndMemoryOfASecondModel) {
  const auto tasks_with = [](int crops, Bytes memory) {
    const Fleet fleet = private_cascade(crops);
    return plan_fleet(fleet, cascade_profiles(fleet, memory), {}).value().tasks;
  };
  EXPECT_NEAR(tasks_with(4, 0)[0].bound.value().count(), kProfileMargin * 500, 5);
  EXPECT_THAT(tasks_with(9, 0)[1].why, testing::HasSubstr("a request of task 'door' could take"));
  EXPECT_THAT(tasks_with(4, 500'000'000)[1].why, testing::HasSubstr("on node 'gw', whose `memory` is"));
}

TEST(PrivateAdmission, ReplanningStopsASecondModelInsteadOfMovingIt) {
  Fleet fleet = private_cascade(4);
  const FleetProfiles profiles = cascade_profiles(fleet);
  for (const double slowdown : {10, 22, 10}) {
    fleet.cluster.nodes.front().slowdown = slowdown;
    const Replanned next = replan(fleet, profiles, {{.full_rate_hz = 1}, {.full_rate_hz = 4}}, {}, {}).value();
    EXPECT_TRUE(next.plan.tasks[0].admitted);
    EXPECT_EQ(next.plan.tasks[1].admitted, slowdown == 10);
    EXPECT_THAT(next.plan.tasks[1].nodes, testing::Each(0U));
    fleet = next.fleet;
  }
}

}  // namespace
}  // namespace tideline::fleet
