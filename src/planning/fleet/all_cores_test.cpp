#include "planning/fleet/all_cores.h"

#include <algorithm>

#include <gtest/gtest.h>

#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/test_site.h"

namespace tideline::fleet {
namespace {

// One machine, on which the model takes 200 ms of a core.
class AllCores : public ::testing::Test {
 protected:
  std::ptrdiff_t admitted(const CoreSpeeds& speeds, const std::vector<std::string>& tasks, bool has_speeds = true) {
    std::string text = "version: 1\ncluster: site.yaml\nmodels: [{name: net, file: net.onnx}]\ntasks:\n";
    for (const std::string& task : tasks) text += fmt::format("  - {{name: t{}, model: net, {}}}\n", text.size(), task);
    const auto cluster = [&](const std::string& file) {
      return parse_cluster(
          fmt::format("{{version: 2, nodes: [{{name: box, tier: edge, address: '127.0.0.1:1', workers: {}}}]}}", speeds.cores),
          file);
    };
    const Fleet fleet = parse_fleet(text, "fleet.yaml", cluster).value();
    Profile profile = scaled(made_up_profile(), 200.0 / 12);
    if (has_speeds) profile.speeds = speeds;
    const auto plan = plan_fleet(fleet, everywhere(fleet, as_planned(fleet, 0, profile)), {});
    refusal_ = plan ? plan->tasks.front().why : plan.error().message;
    if (!plan) return 0;
    first_ = plan->tasks.front();
    return std::ranges::count_if(plan->tasks, &FleetTaskPlan::admitted);
  }

  FleetTaskPlan first_;
  std::string refusal_;
};

TEST_F(AllCores, ANodeIsFilledToItsMeasuredThroughput) {
  for (const double busy : {1.0, 1.74, 2.5}) {
    const auto fit = static_cast<std::ptrdiff_t>(10 / busy);
    const std::ptrdiff_t count = admitted({4, 0.5, busy}, {"rate: 2/s, deadline: 2s, count: 20"});
    EXPECT_TRUE(count == fit || count == fit - 1) << count << " of " << fit;
  }
}

TEST_F(AllCores, OnlyADeadlineThatNeedsThemReservesThem) {
  EXPECT_EQ(admitted({4, 1, 1}, {"rate: 1/s, deadline: 180ms"}), 0);
  ASSERT_EQ(admitted({4, 0.5, 1}, {"rate: 1/s, deadline: 1s"}), 1);
  const double one_worker = first_.shares.front().cores;
  ASSERT_EQ(admitted({4, 0.5, 1}, {"rate: 1/s, deadline: 180ms"}), 1);
  EXPECT_NEAR(first_.predicted->count(), 100, 1e-6);
  EXPECT_NEAR(first_.shares.front().cores, 2 * one_worker, 1e-6);
}

TEST_F(AllCores, ARefusalAdvisesANewProfileOnlyIfThatCouldHelp) {
  const auto advises = [&](const CoreSpeeds& speeds, const std::string& deadline, bool has_speeds) {
    EXPECT_EQ(admitted(speeds, {"rate: 1/s, deadline: " + deadline}, has_speeds), 0);
    return refusal_.find("node 'box' can use several cores for a request, measure it again") != std::string::npos;
  };
  EXPECT_TRUE(advises({4, 1, 1, true}, "180ms", true)) << refusal_;
  EXPECT_TRUE(advises({4, 1, 1}, "180ms", false)) << refusal_;
  EXPECT_FALSE(advises({4, 1, 1}, "180ms", true));
  EXPECT_FALSE(advises({4, 1, 1, true}, "40ms", true));
}

TEST_F(AllCores, SuchRequestsWaitForEachOtherAndForAnyRunningOne) {
  EXPECT_EQ(admitted({32, 0.2, 1}, {"rate: 1/s, deadline: 150ms, count: 10"}), 3);
  EXPECT_EQ(admitted({4, 0.5, 1}, {"rate: 1/s, deadline: 180ms", "rate: 1/s, deadline: 2s"}), 1);
}

}  // namespace
}  // namespace tideline::fleet
