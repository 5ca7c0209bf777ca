// Tests: the cuts that admission chooses for many gateways behind one busy server.
// Method: fleets made from the profiles of trained models, compared with the same fleets under a restriction, with their tasks
// arriving one at a time, and with the simulation of fleet_referee.h. SITES=200 tries more of them.
#include <algorithm>
#include <cstdlib>
#include <numeric>
#include <set>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "busy_server.h"
#include "fleet_referee.h"
#include "planning/fleet/admission_state.h"
#include "planning/fleet/demand.h"
#include "planning/fleet/replan.h"

namespace tideline::fleet {
namespace {

std::string profile_folder() {
  const char* const source = std::getenv("TIDELINE_SOURCE_DIR");
  return std::string(source != nullptr ? source : ".") + "/bench/fleet/profiles";
}

class Splitting : public testing::Test {
 protected:
  // A gateway needs 1.5 s for the text reader, and so just misses the deadline. The server fits 12 whole models.
  SiteNumbers readers(std::size_t gateways) const {
    SiteNumbers site;
    site.models = {models_.at(1)};
    const double whole_ms = std::reduce(site.models[0].block_ms.begin(), site.models[0].block_ms.end());
    site.devices = {{.gateway = 0, .mbit_s = 100}};
    site.gateways.assign(gateways, {.slowdown = 1500 / whole_ms, .mbit_s = 100, .rtt_ms = 10});
    site.cloud_slowdown = 150 / whole_ms;
    for (std::size_t g = 0; g < gateways; ++g)
      site.tasks.push_back({.name = fmt::format("t{}", g), .source = g, .rate_hz = 0.5, .deadline_ms = 1400});
    return site;
  }
  static std::set<std::uint32_t> cuts_in(const Placement& placement) {
    std::set<std::uint32_t> cuts;
    for (const auto& routes : placement)
      if (routes) cuts.insert(routes->front().blocks);
    return cuts;
  }

  const std::vector<SiteNumbers::Model> models_ = trained_models(profile_folder());
};

TEST_F(Splitting, CarriesTwiceTheTasksOfWholeModelsOnTime) {
  const SiteNumbers site = readers(24);
  const FleetPlan plan = planned_site(site);
  EXPECT_EQ(plan.admitted(), 24U);
  EXPECT_EQ(plan.admitted_without_splitting, 12U);
  EXPECT_LE(cuts_in(placement_of(plan)).size(), 2U);
  EXPECT_LE(std::ranges::max(late_parts(site, choice_of(site, plan), 10'000)), 0.01);
}

TEST_F(Splitting, AServerWithRoomGetsWholeModels) {
  EXPECT_THAT(cuts_in(placement_of(planned_site(readers(6)))), testing::ElementsAre(0U));
}

TEST_F(Splitting, EqualRefusalsNameTheServer) {
  const FleetPlan plan = planned_site(readers(36));
  std::set<std::string> reasons;
  for (const FleetTaskPlan& task : plan.tasks)
    if (!task.admitted) reasons.insert(task.why);
  EXPECT_THAT(reasons, testing::ElementsAre(testing::HasSubstr("cores of cloud")));
}

TEST_F(Splitting, ImportantTasksAreCutDeeperForOthersButAllRun) {
  SiteNumbers site = readers(36);
  for (std::size_t j = 26; j < 36; ++j) site.tasks[j].priority = 1;
  const FleetPlan plan = planned_site(site, false);
  EXPECT_GE(plan.admitted(), 24U);
  for (std::size_t j = 26; j < 36; ++j) EXPECT_TRUE(plan.tasks[j].admitted) << j;
}

TEST_F(Splitting, FewCutsAreUseful) {
  const AskedFleet asked = as_fleet(readers(2));
  const Demands demands(asked.fleet, asked.profiles);
  EXPECT_EQ(demands.family(0), demands.family(1));
  EXPECT_LT(2 * demands.useful_cuts(0).size(), demands.cuts(0).size());
}

TEST_F(Splitting, ARestrictionNeverAdmitsMore) {
  for (std::size_t n = 0; n < sites(4); ++n) {
    SCOPED_TRACE(fmt::format("fleet {}", n));
    schedule::Random random(7, n);
    const SiteNumbers site =
        random_server_fleet(random, models_, {.gateways_max = 14, .is_mixed = n % 2 == 1, .tasks_each = 1 + n / 3 % 2});
    const AskedFleet asked = as_fleet(site);
    const FleetPlan plan = planned_site(site, false);
    const FixedCuts fixed = best_fixed_cuts(site, asked);
    EXPECT_GE(plan.admitted(), fixed.admitted);
    for (const Restriction& restriction : other_restrictions(site, fixed))
      EXPECT_GE(plan.admitted(), admitted_under(asked, restriction));
    EXPECT_LE(plan.admitted(), plan.upper_bound.value_or(0) + 1e-6);
  }
}

TEST_F(Splitting, ArrivalsDeepenTheCutsOfRunningTasks) {
  const AskedFleet all = as_fleet(readers(24));
  Fleet fleet = all.fleet;
  fleet.tasks.clear();
  Placement placement;
  for (const FleetTask& task : all.fleet.tasks) {
    SCOPED_TRACE(task.name);
    fleet.tasks.push_back(task);
    placement.emplace_back();
    const Readmission in = readmit(fleet, all.profiles, placement, placement.size() - 1, {.may_deepen = true}, {}).value();
    ASSERT_TRUE(in.admitted && in.plan) << in.why;
    EXPECT_TRUE(in.evicted.empty());
    EXPECT_TRUE(placement.size() > 8 || in.moved.empty());
    placement = in.placement;
    EXPECT_LE(cuts_in(placement).size(), 2U);
  }
  EXPECT_FALSE(cuts_in(placement).contains(0));
}

TEST_F(Splitting, ASlowerServerDeepensCutsInsteadOfStoppingTasks) {
  SiteNumbers site = readers(12);
  site.cloud_slowdown *= 0.8;
  std::vector<TaskHistory> history;
  for (const auto& routes : placement_of(planned_site(site, false))) history.push_back({.current = routes, .home = routes});
  site.cloud_slowdown *= 2;
  ASSERT_EQ(planned_site(site, false).admitted(), 12U);
  const AskedFleet slower = as_fleet(site);
  EXPECT_EQ(replan(slower.fleet, slower.profiles, history, {.moves = 4}, {}).value().plan.admitted(), 12U);
}

TEST_F(Splitting, OnlyAMoreImportantArrivalStopsALoweredTask) {
  // A request meets its deadline only if it does not wait, so the server carries one task at any rate.
  SiteNumbers site = readers(2);
  for (auto& task : site.tasks) task.deadline_ms = 180;
  const Placement one = placement_of(planned_site(site, false));
  ASSERT_TRUE(one[0] && !one[1]);
  AskedFleet asked = as_fleet(site);
  const std::vector<TaskHistory> history{{.current = one[0], .full_rate_hz = 8, .may_lower_rate = true}, {}};
  for (const int priority : {0, 1}) {
    asked.fleet.tasks[1].priority = priority;
    const FleetPlan plan = replan(asked.fleet, asked.profiles, history, {.evictions = 1}, {}).value().plan;
    EXPECT_EQ(plan.tasks[0].admitted, priority == 0);
    EXPECT_EQ(plan.tasks[1].admitted, priority == 1);
  }
}

TEST_F(Splitting, EqualTasksDoNotTradePlaces) {
  SiteNumbers site = readers(2);
  site.tasks[1].source = 0;
  const AskedFleet asked = as_fleet(site);
  const auto planned_at = [&](std::uint32_t first, std::uint32_t second) {
    Placement placement;
    for (const std::uint32_t blocks : {first, second})
      placement.push_back(default_placement(asked.fleet, asked.profiles, asked.fleet.tasks[0], blocks));
    return Replanned{asked.fleet, plan_as(asked.fleet, asked.profiles, placement, {}).value().value_or(FleetPlan())};
  };
  const Replanned next = with_fewest_moves(planned_at(2, 1), planned_at(1, 0), asked.profiles, {});
  EXPECT_EQ(next.plan.tasks.at(0).blocks, 0U);
  EXPECT_EQ(next.plan.tasks.at(1).blocks, 1U);
}

TEST_F(Splitting, AKeptAdmissionStateAgreesWithANewPlan) {
  AskedFleet asked = as_fleet(readers(8));
  FleetPlanOptions options;
  options.explains_refusals = false;
  AdmissionState state(asked.fleet, asked.profiles, options);
  Placement placement(asked.fleet.tasks.size());
  schedule::Random random(3);
  std::set<bool> verdicts;
  for (int step = 0; step < 30; ++step) {
    const std::size_t task = random.below(8);
    asked.fleet.tasks[task].rate_hz = 0.5 * (1 + random.below(5));
    const bool fits = state.fits(placement);
    verdicts.insert(fits);
    ASSERT_EQ(fits, plan_as(asked.fleet, asked.profiles, placement, options).value().has_value()) << step;
    placement[task].reset();
    const Readmission fresh = readmit(asked.fleet, asked.profiles, placement, task, {}, options).value();
    EXPECT_EQ(state.admit(placement, task, {}).value().is_admitted, fresh.admitted) << step;
    ASSERT_EQ(placement, fresh.placement) << step;
  }
  EXPECT_EQ(verdicts.size(), 2U);
}

}  // namespace
}  // namespace tideline::fleet
