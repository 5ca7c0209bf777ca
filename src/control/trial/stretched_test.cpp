// Goal: a fleet stretched in time is planned alike.
#include "control/trial/stretched.h"

#include <gtest/gtest.h>

#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/test_site.h"

namespace tideline::fleet {
namespace {

TEST(StretchedFleet, KeepsTheBytesOfVideoPerRequest) {
  auto fleet = fleet_with("  - {name: door, model: net, source: cam1, rate: 5/s, deadline: 300ms}");
  ASSERT_TRUE(fleet);
  fleet->tasks[0].frames = {.kind = FrameOrigin::Kind::kCamera, .text = "door", .video_bytes_per_s = 250'000};
  EXPECT_DOUBLE_EQ(video_bytes(stretched(*fleet, 10).tasks[0]), 50'000);
}

TEST(StretchedFleet, IsPlannedAsTheFleetItIs) {
  const auto fleet = fleet_with(
      "  - {name: door, model: net, source: cam1, rate: 5/s, deadline: 300ms, count: 20}\n"
      "  - {name: yard, model: net, source: cam2, rate: 1/s, deadline: 500ms, count: 20}");
  ASSERT_TRUE(fleet);
  const Fleet slow = stretched(*fleet, 10);
  EXPECT_EQ(slow.tasks[0].rate_hz, 0.5);
  EXPECT_EQ(slow.tasks[0].deadline, Millis(3000));
  const FleetPlanOptions options{.search_steps = 200, .threads = 1};
  const auto plan = plan_fleet(*fleet, everywhere(*fleet, made_up_profile()), options);
  const auto slow_plan = plan_fleet(slow, everywhere(slow, made_up_profile()), options);
  ASSERT_TRUE(plan && slow_plan);
  EXPECT_EQ(plan->admitted(), slow_plan->admitted());
  for (std::size_t j = 0; j < plan->tasks.size(); ++j) {
    EXPECT_EQ(plan->tasks[j].blocks, slow_plan->tasks[j].blocks);
    if (!plan->tasks[j].admitted) continue;
    EXPECT_NEAR(10 * plan->tasks[j].predicted->count(), slow_plan->tasks[j].predicted->count(), 1e-6);
  }
}

}  // namespace
}  // namespace tideline::fleet
