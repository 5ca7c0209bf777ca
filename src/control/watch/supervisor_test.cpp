#include "control/watch/supervisor.h"

#include <gtest/gtest.h>

#include "planning/fleet/test_site.h"

namespace tideline::watch {
namespace {

TEST(WatchSupervisor, ALoweredRateReturnsOnceItHolds) {
  const fleet::Fleet one = fleet::fleet_with("  - {name: door, model: net, source: gw2, rate: 20/s, deadline: 1s}").value();
  fleet::Fleet slow = one;
  for (Node& node : slow.cluster.nodes) node.slowdown = 20;
  fleet::FleetView view;
  view.profiles = std::make_shared<fleet::FleetProfiles>(fleet::everywhere(one, fleet::made_up_profile()));
  Site site;
  site.pace = {.rate_hz = 20, .deadline = Millis(1000)};
  SteadyTime now{};
  Supervisor supervisor(site, now);
  const auto rate_after = [&](int seconds, const fleet::Fleet& measured, fleet::TaskState state) {
    view.site = std::make_shared<fleet::Fleet>(measured);
    view.tasks = {{.task = one.tasks.front(), .state = state}};
    EXPECT_TRUE(supervisor.step(view, now += std::chrono::seconds(seconds)));
    return supervisor.site().pace.rate_hz;
  };
  using enum fleet::TaskState;
  const double lowered = rate_after(6, slow, kRefused);
  EXPECT_LT(lowered, 15);
  EXPECT_EQ(rate_after(60, slow, kRunning), lowered);
  EXPECT_EQ(rate_after(60, one, kRunning), 20);
  EXPECT_EQ(rate_after(6, one, kDown), lowered);
  EXPECT_EQ(rate_after(60, one, kRunning), lowered);
  EXPECT_EQ(rate_after(600, one, kRunning), 20);

  // So slow that the controller stops every task. Without the source's node, no pace helps.
  EXPECT_EQ(rate_after(600, one, kRunning), 20);
  view.switches.emplace_back();
  view.silent.emplace_back().name = site.node;
  EXPECT_EQ(rate_after(6, one, kDown), 20);
  view.silent.clear();
  EXPECT_EQ(rate_after(6, one, kDown), 6.6);
  for (int review = 0; review < 10; ++review) rate_after(6, one, kDown);
  EXPECT_EQ(supervisor.site().pace.deadline, std::chrono::seconds(81));
  rate_after(600, one, kRunning);
  EXPECT_EQ(supervisor.site().pace, site.pace);

  site.fixed_deadline = site.pace.deadline = Millis(1500);
  supervisor = Supervisor(site, now);
  EXPECT_EQ(rate_after(6, one, kDown), 20);
  EXPECT_LT(rate_after(6, slow, kRefused), 20);
  EXPECT_EQ(supervisor.site().pace.deadline, site.pace.deadline);
}

}  // namespace
}  // namespace tideline::watch
