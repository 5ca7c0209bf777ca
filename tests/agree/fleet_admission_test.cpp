// Goal: a fleet's plan lets in nearly all that would be in time, and nobody who would not.
// Method: random small sites against a referee that tries every choice and sends requests one by one (fleet_referee.h). More of
// them, and the table of docs/internals/admission.md, with SITES=1000 in the environment.
#include <cstdlib>
#include <map>
#include <numeric>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "fleet_referee.h"
#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/schedulability.h"

namespace tideline::fleet {
namespace {

constexpr double kSeconds = 600;

TEST(FleetAdmission, LetsInNearlyAllThatWouldBeInTime) {
  struct Row {
    std::size_t sites = 0, asked = 0, in = 0, best = 0, equal = 0, late = 0;
    double ratio = 0;
  };
  std::map<std::size_t, Row> rows;
  Row all;
  schedule::Random random(2026);
  for (std::size_t n = 0; n < sites(25); ++n) {
    const SiteNumbers site = random_site(random, 6);
    const AskedFleet asked = as_fleet(site);
    const auto plan = plan_fleet(asked.fleet, asked.profiles, {.threads = 1});
    ASSERT_TRUE(plan) << "site " << n << ": " << plan.error().message;
    const Choice choice = choice_of(site, *plan);
    const std::vector<std::size_t> most = most_in_time(site, kSeconds);
    const std::size_t best = std::accumulate(most.begin(), most.end(), std::size_t{0});
    const std::size_t in = plan->admitted();
    EXPECT_GT(in, 0u) << "site " << n << ": one fits";
    // The margin can cost more than one task, where it takes most of an urgent task's slack.
    if (in + 1 < best) {
      SiteNumbers slower = site;
      slower.cloud_slowdown *= kProfileMargin;
      for (SiteNumbers::Gateway& gateway : slower.gateways) gateway.slowdown *= kProfileMargin;
      const std::vector<std::size_t> with_margin = most_in_time(slower, kSeconds);
      EXPECT_GE(in + 1, std::accumulate(with_margin.begin(), with_margin.end(), std::size_t{0})) << "site " << n;
    }
    std::size_t late = 0;
    for (const double part : late_parts(site, choice, kSeconds)) late += part > 0.01 ? 1 : 0;
    for (Row* row : {&all, &rows[site.tasks.size()]}) {
      ++row->sites;
      row->asked += site.tasks.size();
      row->in += in;
      row->best += best;
      row->equal += in == best ? 1 : 0;
      row->late += late;
      row->ratio += static_cast<double>(in) / static_cast<double>(best);
    }
  }
  const auto print = [](const std::string& tasks, const Row& row) {
    fmt::print("| {} | {} | {} | {} | {} | {:.3f} | {:.1f} % | {} |\n", tasks, row.sites, row.asked, row.in, row.best,
               row.ratio / static_cast<double>(row.sites),
               100.0 * static_cast<double>(row.equal) / static_cast<double>(row.sites), row.late);
  };
  fmt::print("| tasks | sites | asked | let in | best | let in / best | equal | late |\n|---|---|---|---|---|---|---|---|\n");
  for (const auto& [tasks, row] : rows) print(std::to_string(tasks), row);
  print("all", all);
  EXPECT_GE(all.ratio / static_cast<double>(all.sites), 0.97);
  EXPECT_LE(static_cast<double>(all.late), 0.01 * static_cast<double>(all.in) + 1);
}

}  // namespace
}  // namespace tideline::fleet
