// Tests: admission on sites with more tasks than an exhaustive search can take.
// Method: single servers with known answers, and a few of the random sites of bench/fleet/admission_bench.cpp, judged by the
// simulation of fleet_referee.h.
#include <algorithm>
#include <cmath>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "fleet_referee.h"
#include "planning/fleet/admission_search.h"
#include "planning/fleet/schedulability.h"

namespace tideline::fleet {
namespace {

// A gateway that is too slow to compute, and a link that is too fast to matter.
SiteNumbers one_server(double run_ms) {
  SiteNumbers site;
  site.gateways = {{1000, 10'000, 1}};
  site.devices = {{0, 100}};
  site.models = {{{run_ms}, {1000, 100}}};
  return site;
}

void add_tasks(SiteNumbers& site, const std::string& name, std::size_t count, double rate_hz, double deadline_ms) {
  for (std::size_t n = 1; n <= count; ++n)
    site.tasks.push_back({.name = fmt::format("{}-{}", name, n), .rate_hz = rate_hz, .deadline_ms = deadline_ms});
}

TEST(BusySites, EqualTasksAreAdmittedUpToTheLimitWhateverTheirName) {
  for (const char* name : {"door", "hall"}) {
    SiteNumbers site = one_server(10);
    add_tasks(site, name, 50, 2, 40);
    const FleetPlan plan = planned_site(site);
    // About 26 keep the limit with the profile's times; the margin costs the rest.
    EXPECT_THAT(plan.admitted(), testing::AllOf(testing::Ge(22U), testing::Le(23U))) << name;
    EXPECT_TRUE(plan.tasks.front().admitted && !plan.tasks.back().admitted);
    site.cloud_slowdown = kProfileMargin;
    EXPECT_TRUE(all_in_time(site, choice_of(site, plan), 2000));
  }
}

TEST(BusySites, AFleetChoosesItsMargin) {
  SiteNumbers site = one_server(10);
  add_tasks(site, "door", 50, 2, 40);
  AskedFleet asked = as_fleet(site);
  std::vector<std::size_t> admitted;
  for (const double margin : {1.0, kProfileMargin, 1.5}) {
    asked.fleet.profile_margin = margin;
    admitted.push_back(plan_fleet(asked.fleet, asked.profiles, {.threads = 1}).value().admitted());
  }
  EXPECT_GT(admitted[0], admitted[1]);
  EXPECT_GT(admitted[1], admitted[2]);
}

TEST(BusySites, OneUrgentTaskDoesNotCapTheServer) {
  SiteNumbers site = one_server(20);
  add_tasks(site, "slow", 90, 0.5, 5000);
  add_tasks(site, "door", 1, 0.5, 50);
  EXPECT_EQ(planned_site(site).admitted(), 91U);
}

TEST(BusySites, MoreWorkersAndServersAreUsed) {
  SiteNumbers site = one_server(20);
  add_tasks(site, "t", 100, 2, 1000);
  EXPECT_EQ(planned_site(site).admitted(), 23U);
  site.cloud_workers = 2;
  EXPECT_EQ(planned_site(site).admitted(), 47U);
  site.clouds = 2;
  EXPECT_EQ(planned_site(site).admitted(), 94U);
}

TEST(BusySites, ARefusalNamesTheFullServerAndTheRateThatFits) {
  SiteNumbers site = one_server(20);
  add_tasks(site, "t", 24, 2, 1000);
  const FleetPlan plan = planned_site(site);
  const FleetTaskPlan& refused = plan.tasks.back();
  ASSERT_EQ(refused.needs.size(), 1U) << refused.why;
  EXPECT_EQ(refused.needs.front().what, "cloud");
  EXPECT_EQ(planned_site(with_needs_granted(site, plan, 23)).admitted(), 24U);
  ASSERT_TRUE(refused.max_rate_hz);
  EXPECT_THAT(refused.why, testing::HasSubstr(fmt::format("up to {:.3g}/s", *refused.max_rate_hz)));
  site.tasks.back().rate_hz = *refused.max_rate_hz;
  EXPECT_EQ(planned_site(site).admitted(), 24U);
  site.tasks.back().rate_hz *= 1.04;
  EXPECT_EQ(planned_site(site).admitted(), 23U);
}

// A request beyond its share would lose its place in the deadline order.
TEST(BusySites, SharesCoverTheRateAndTheBurstsOfRandomArrivals) {
  SiteNumbers site = one_server(20);
  site.periodic = false;
  add_tasks(site, "t", 30, 2, 1000);
  const FleetShare share = planned_site(site).tasks.front().shares.front();
  const double cost_s = 0.02 / share.server_cores;
  schedule::Random random(1);
  double ahead_s = 0;
  int beyond = 0;
  for (int n = 0; n < 200'000; ++n) {
    ahead_s = std::max(0.0, ahead_s + std::log1p(-random.unit()) / 2);
    if (ahead_s > share.burst_requests / 2)
      ++beyond;
    else
      ahead_s += cost_s;
  }
  EXPECT_LT(beyond, 200);
}

TEST(BusySites, NearlyAllThatFitAreAdmittedAndMeetTheirDeadlines) {
  std::size_t admitted = 0, best = 0;
  for (std::size_t n = 0; n < sites(5); ++n) {
    schedule::Random random(44, n);
    const SiteNumbers site = random_busy_site(random, 40);
    const FleetPlan plan = planned_site(site, false);
    const Choice choice = choice_of(site, plan);
    EXPECT_LE(std::ranges::max(late_parts(site, choice, 1500)), 0.01) << "site " << n;
    for (std::size_t j = 0; j < site.tasks.size(); ++j)
      EXPECT_LE(plan.tasks[j].bound.value_or(Millis(0)).count(), site.tasks[j].deadline_ms * (1 + 1e-12)) << "site " << n;
    admitted += plan.admitted();
    best += running(improved_choice(site, choice, 400, 1));
  }
  EXPECT_GE(static_cast<double>(admitted), 0.93 * static_cast<double>(best));
}

TEST(BusySites, NamesUnitsAndOrderDoNotChangeTheCount) {
  for (std::size_t n = 0; n < sites(4); ++n) {
    schedule::Random random(45, n);
    SiteNumbers site = random_busy_site(random, 60);
    const std::uint32_t admitted = planned_site(site, false).admitted();
    for (SiteNumbers::Task& task : site.tasks) task.name = fmt::format("n{}-{}", random.below(1000), task.name);
    const AskedFleet asked = as_fleet(site, {.in_kbit = true, .backwards = true});
    EXPECT_EQ(plan_fleet(asked.fleet, asked.profiles, {.cancel = {}, .explains_refusals = false}).value().admitted(), admitted)
        << "site " << n;
  }
}

TEST(BusySites, APlanStillHoldsWithoutATaskOrWithAFasterResource) {
  for (std::size_t n = 0; n < sites(8); ++n) {
    schedule::Random random(46, n);
    const AskedFleet asked = as_fleet(random_busy_site(random, 60));
    const Demands demands(asked.fleet, asked.profiles);
    Schedulability test(asked.fleet, demands);
    AdmissionSearch(asked.fleet, demands, test).admit_all();
    ASSERT_TRUE(test.verify());
    for (std::uint32_t place = 0; place < demands.places(); ++place) {
      test.set_speed(place, random.uniform(1, 1.5));
      EXPECT_TRUE(test.holds()) << "site " << n << ", place " << place;
      test.set_speed(place, 1);
    }
    for (std::size_t j = 0; j < asked.fleet.tasks.size(); ++j) {
      if (test.runs(j)) test.remove(j);
      EXPECT_TRUE(test.holds()) << "site " << n << ", task " << j;
    }
  }
}

}  // namespace
}  // namespace tideline::fleet
