// Goal: answers of fleets that differ in one thing stand in the right relation to each other.
// Method: random small sites, each changed in every way that cannot make it worse, or only in how it is written. More of them
// with SITES=10000 in the environment.
#include <cmath>
#include <cstdlib>
#include <functional>
#include <map>
#include <set>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "fleet_site.h"
#include "planning/fleet/plan_fleet.h"

namespace tideline::fleet {
namespace {

struct Answer {
  std::set<std::string> in;
  std::map<int, std::set<std::string>, std::greater<>> in_of;  // by priority
  FleetPlan plan;
};

// Tasks of a priority are never fewer, as long as the same ones run of those above it, which are not chosen for the others' sake.
bool is_as_good(const Answer& after, const Answer& before) {
  for (const auto& [priority, in] : before.in_of) {
    const std::set<std::string>& now = after.in_of.at(priority);
    if (now.size() < in.size()) return false;
    if (now != in) return true;
  }
  return true;
}

Answer answer(const SiteNumbers& site, const Written& written = {}, bool explains_refusals = true) {
  const AskedFleet asked = as_fleet(site, written);
  const auto plan = plan_fleet(asked.fleet, asked.profiles, {.threads = 1, .cancel = {}, .explains_refusals = explains_refusals});
  EXPECT_TRUE(plan) << plan.error().message;
  Answer answer;
  if (!plan) return answer;
  for (std::size_t j = 0; j < plan->tasks.size(); ++j) {
    const FleetTask& task = asked.fleet.tasks[j];
    std::set<std::string>& in = answer.in_of[static_cast<int>(task.priority)];
    if (!plan->tasks[j].admitted) continue;
    in.insert(task.name);
    answer.in.insert(task.name);
  }
  answer.plan = *plan;
  return answer;
}

class FleetRelations : public testing::Test {
 protected:
  // Of every site that chance gives.
  void each_site(std::uint64_t seed, const std::function<void(schedule::Random&, const SiteNumbers&, const Answer&)>& check) {
    for (std::size_t n = 0; n < sites(60) && !HasFailure(); ++n) {
      schedule::Random random(seed, n);
      const SiteNumbers site = random_site(random, 6);
      SCOPED_TRACE("seed " + std::to_string(seed) + ", site " + std::to_string(n));
      check(random, site, answer(site));
    }
  }
};

TEST_F(FleetRelations, MoreOfAnythingNeverLetsInFewer) {
  each_site(1, [](schedule::Random& random, const SiteNumbers& site, const Answer& before) {
    SiteNumbers more = site;
    const std::string what = give_more(random, more);
    EXPECT_TRUE(is_as_good(answer(more), before)) << what;
  });
}

TEST_F(FleetRelations, WhoIsAskedForBesidesTakesNothingFromOthers) {
  each_site(2, [](schedule::Random& random, const SiteNumbers& site, const Answer& before) {
    SiteNumbers more = site;
    SiteNumbers::Task task = site.tasks[random.below(static_cast<std::uint32_t>(site.tasks.size()))];
    task.name = "more";
    more.tasks.push_back(task);
    const Answer after = answer(more);
    for (const auto& [priority, in] : before.in_of) {
      if (priority < task.priority) break;  // what it takes may have been theirs
      EXPECT_GE(after.in_of.at(priority).size(), in.size()) << "of priority " << priority;
      if (priority > task.priority) {
        EXPECT_EQ(after.in_of.at(priority), in);
      }
    }
    EXPECT_GE(*after.plan.upper_bound + 1e-6, before.plan.admitted());
    // Of a higher priority the same ones run.
    more.tasks.back().priority = -1;
    const Answer beside = answer(more);
    for (const std::string& name : before.in)
      EXPECT_TRUE(beside.in.contains(name)) << name << " has lost its place to a lower one";
  });
}

TEST_F(FleetRelations, WithoutOneTaskTheOthersStay) {
  each_site(3, [](schedule::Random& random, const SiteNumbers& site, const Answer& before) {
    SiteNumbers fewer = site;
    const auto gone = random.below(static_cast<std::uint32_t>(site.tasks.size()));
    const std::string name = site.tasks[gone].name;
    fewer.tasks.erase(fewer.tasks.begin() + gone);
    const Answer after = answer(fewer);
    if (!before.in.contains(name)) {
      EXPECT_EQ(after.in, before.in) << "without " << name;
      return;
    }
    for (const auto& [priority, in] : before.in_of) {
      if (!after.in_of.contains(priority)) continue;
      std::set<std::string> others = in;
      others.erase(name);
      EXPECT_GE(after.in_of.at(priority).size(), others.size()) << "without " << name;
      if (after.in_of.at(priority) != others) break;  // somebody has its place
    }
  });
}

TEST_F(FleetRelations, UnitsAndOrderDoNotMatter) {
  each_site(4, [](schedule::Random&, const SiteNumbers& site, const Answer& before) {
    EXPECT_EQ(answer(site, {.in_kbit = true}).in, before.in);
    EXPECT_EQ(answer(site, {.backwards = true}).in, before.in);
  });
}

// Beyond a dozen tasks that meet, the search is no proof. It may let in fewer in one case of a hundred, and never by more than 2
// %.
TEST(FleetRelationsOfLargeSites, MoreOfAnythingSeldomLetsInFewer) {
  constexpr std::size_t kTasks = 150, kUsual = 6;
  constexpr double kSeldom = 0.01, kLossMost = 0.02;
  std::size_t fewer = 0;
  const std::size_t all = sites(kUsual);
  for (std::size_t n = 0; n < all; ++n) {
    schedule::Random random(6, n);
    SiteNumbers site = random_busy_site(random, kTasks);
    const Answer before = answer(site, {}, false);
    std::string what;
    if (random.below(3) > 0) {
      what = give_more(random, site);
    } else {
      site.tasks.push_back(site.tasks[random.below(static_cast<std::uint32_t>(site.tasks.size()))]);
      site.tasks.back().name = "more";
      what = "one more task";
    }
    const Answer after = answer(site, {}, false);
    if (is_as_good(after, before)) continue;
    ++fewer;
    const double loss = 1 - static_cast<double>(after.in.size()) / static_cast<double>(before.in.size());
    fmt::print("site {}: {} of {} tasks are in, {} before; {}\n", n, after.in.size(), site.tasks.size(), before.in.size(), what);
    EXPECT_LE(loss, kLossMost) << "site " << n << ": " << what;
  }
  EXPECT_LE(static_cast<double>(fewer), std::ceil(kSeldom * static_cast<double>(all))) << "of " << all;
}

// On this site the advice that the admission test gives beside the present placement is too little.
TEST(FleetAdvice, IsWidenedUntilANewPlanAdmitsTheTask) {
  schedule::Random random(5, 966);
  const SiteNumbers site = random_site(random, 6);
  const FleetPlan plan = planned_site(site);
  ASSERT_LT(plan.admitted(), site.tasks.size());
  for (std::size_t j = 0; j < site.tasks.size(); ++j) {
    if (plan.tasks[j].admitted) continue;
    EXPECT_EQ(planned_site(with_needs_granted(site, plan, j)).admitted(), plan.admitted() + 1) << plan.tasks[j].why;
  }
}

// What a refusal says is lacking, a site gets: then the task runs.
TEST_F(FleetRelations, ReasonsAreTrue) {
  std::size_t refused = 0, given = 0;
  each_site(5, [&](schedule::Random&, const SiteNumbers& site, const Answer& before) {
    for (std::size_t j = 0; j < site.tasks.size(); ++j) {
      const FleetTaskPlan& task = before.plan.tasks[j];
      if (task.admitted) continue;
      ++refused;
      EXPECT_FALSE(task.why.empty());
      if (task.max_rate_hz) {
        const SiteNumbers slower = with_max_rate(site, before.plan, j);
        EXPECT_EQ(answer(slower).in.size(), slower.tasks.size()) << site.tasks[j].name << ": " << task.why;
      }
      if (task.needs.empty()) continue;
      ++given;
      const SiteNumbers more = with_needs_granted(site, before.plan, j);
      EXPECT_EQ(answer(more).in.size(), more.tasks.size()) << site.tasks[j].name << ": " << task.why;
    }
  });
  EXPECT_GE(given * 10, refused * 9) << "most refusals say what is lacking";
}

}  // namespace
}  // namespace tideline::fleet
