// Goal: the simulated run is that of the fleet's sources over the plan's nodes and links.
// Method: a lone task must take what the cost model says, exactly; neighbours can only add to it; too much is late.
#include "research/sim/fleet/simulate_run.h"

#include <algorithm>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "control/tasks/task_source.h"
#include "planning/fleet/test_site.h"

namespace tideline::fleet {
namespace {

struct SimulatedFleet {
  Fleet fleet;
  FleetProfiles profiles;
  FleetPlan plan;
  std::vector<TaskFigures> run(const TrialSettings& settings, const std::vector<LoneRequest>& alone = {}) const {
    const auto figures = simulate_run(fleet, profiles, plan, settings, alone, {});
    EXPECT_TRUE(figures) << figures.error().message;
    return figures ? *figures : std::vector<TaskFigures>(fleet.tasks.size());
  }
};

SimulatedFleet simulated(const std::string& tasks) {
  auto fleet = fleet_with(tasks);
  EXPECT_TRUE(fleet) << fleet.error().message;
  SimulatedFleet result{.fleet = std::move(*fleet)};
  result.profiles = everywhere(result.fleet, made_up_profile());
  auto plan = plan_fleet(result.fleet, result.profiles, {});
  EXPECT_TRUE(plan) << plan.error().message;
  result.plan = std::move(*plan);
  return result;
}

TEST(SimulateRun, ALoneTaskTakesWhatTheCostModelSays) {
  SimulatedFleet one = simulated("  - {name: door, model: net, source: cam1, rate: 2/s, deadline: 250ms}");
  // All on its gateway.
  const auto whole = plan_as(one.fleet, one.profiles, cut_at(one.fleet, one.profiles, {3u}), {});
  ASSERT_TRUE(whole && *whole);
  one.plan = **whole;
  const TaskFigures figures = one.run({.duration = Millis(30'000)})[0];
  EXPECT_NEAR(figures.median_ms, one.plan.tasks[0].predicted->count(), 1e-6);
  EXPECT_NEAR(figures.p99_ms, figures.median_ms, 1e-6);
  EXPECT_EQ(figures.late + figures.dropped, 0u);
  // What it was measured to take alone is what it takes: engines also less than profiles say, links never less than their speed.
  const auto median = [&](const LoneRequest& measured) {
    return Millis(one.run({.duration = Millis(30'000)}, {measured})[0].median_ms);
  };
  ASSERT_EQ(one.plan.tasks[0].nodes.size(), 1u);
  const Millis predicted = *one.plan.tasks[0].predicted;
  EXPECT_NEAR(median({.gateway = Millis(5), .rest = predicted}).count(), predicted.count() + 5, 1e-6);
  // 100 kB at 80 Mbit/s, 100 B back, and a round trip.
  EXPECT_NEAR(median({.gateway = Millis(5)}).count(), 5 + 10 + 0.01 + 2, 1e-6);
  // Twice a second, or up to a twentieth more rarely, from some point of the first half second on.
  EXPECT_GE(figures.requests, 56u);
  EXPECT_LE(figures.requests, 60u);
}

TEST(SimulateRun, NeighboursOnlyAddAndPlansHold) {
  const SimulatedFleet many = simulated(
      "  - {name: door, model: net, source: cam1, rate: 3/s, deadline: 250ms, count: 3}\n"
      "  - {name: yard, model: net, source: {cam1: 0.5, cam2: 0.5}, rate: 4/s, deadline: 400ms, count: 2}\n"
      "  - {name: never, model: net, source: cam2, rate: 99/s, deadline: 400ms}");
  const std::vector<TaskFigures> figures = many.run({.duration = Millis(60'000)});
  std::size_t admitted = 0;
  for (std::size_t j = 0; j < figures.size(); ++j) {
    if (!many.plan.tasks[j].admitted) {
      EXPECT_EQ(figures[j].requests, 0u);
      continue;
    }
    ++admitted;
    // The queueing model's promise, and no request faster than alone by the shortest of its ways.
    EXPECT_TRUE(figures[j].on_time()) << many.fleet.tasks[j].name;
    EXPECT_GE(figures[j].median_ms, many.plan.tasks[j].predicted->count() / 2);
  }
  EXPECT_GT(admitted, 2u);
  EXPECT_LT(admitted, figures.size());
}

// Also of tasks that send once or not at all before a short run ends.
TEST(SimulateRun, NoTwoSourcesStartTogether) {
  const SimulatedFleet one = simulated("  - {name: door, model: net, source: cam1, rate: 2/min, deadline: 250ms}");
  std::vector<double> starts_ms;
  for (std::size_t number = 0; number < 1000; ++number) {
    const SourcePace pace = pace_of(one.fleet.tasks[0], 0, {.number = number, .duration = std::chrono::seconds(20)});
    starts_ms.push_back(pace.late_start.count());
  }
  std::sort(starts_ms.begin(), starts_ms.end());
  EXPECT_LE(starts_ms.back(), 10'000);
  for (std::size_t i = 1; i < starts_ms.size(); ++i) EXPECT_GT(starts_ms[i], starts_ms[i - 1] + 1);
}

TEST(SimulateRun, WhoSendsTooMuchIsLate) {
  const SimulatedFleet one = simulated("  - {name: door, model: net, source: cam1, rate: 2/s, deadline: 250ms}");
  const TaskFigures figures = one.run({.duration = Millis(30'000), .overdrive = {{"door", 100}}})[0];
  EXPECT_FALSE(figures.on_time());
  EXPECT_GT(figures.late, figures.requests / 2);
  EXPECT_GT(figures.requests, 5'600u);
}

}  // namespace
}  // namespace tideline::fleet
