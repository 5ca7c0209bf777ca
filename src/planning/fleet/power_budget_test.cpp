// Power budgets on the site of test_site.h. Rates are low and deadlines long, so that only watts can refuse a task.
#include "planning/fleet/power_budget.h"

#include <algorithm>
#include <array>
#include <random>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "planning/fleet/outage.h"
#include "planning/fleet/replan.h"
#include "planning/fleet/test_site.h"

namespace tideline::fleet {
namespace {

using ::testing::HasSubstr;

class PowerBudget : public ::testing::Test {
 protected:
  static constexpr std::size_t kGw1 = 3, kGw2 = 4, kCloud = 5;
  using NodeWatts = std::array<double, 6>;

  PowerBudget() {
    for (Node& node : site_.nodes) node.power = Power{.compute_w = 11, .transmit_w = 3, .receive_w = 2, .idle_w = 1};
  }

  static std::string task(std::string_view name, std::string_view source, double rate_hz, std::string_view more = "") {
    return fmt::format("  - {{name: {}, model: net, source: {}, rate: {}/s, deadline: 20s{}}}\n", name, source, rate_hz, more);
  }
  Result<Fleet> read(std::string_view budget, std::string_view tasks) const {
    return parse_fleet(fmt::format("version: 1\ncluster: site.yaml\nmodels: [{{name: net, file: net.onnx}}]\nprofile_margin: 1\n"
                                   "power_budget: {}\ntasks:\n{}",
                                   budget, tasks),
                       "fleet.yaml", [&](const std::string&) -> Result<Cluster> { return site_; });
  }
  static FleetProfiles profiles(const Fleet& fleet) { return everywhere(fleet, made_up_profile()); }
  static FleetPlan planned(const Fleet& fleet, const FleetPlanOptions& options = {}) {
    return plan_fleet(fleet, profiles(fleet), options).value();
  }
  template <class T>
  static std::string message(const Result<T>& result) {
    return result ? "no error" : result.error().message;
  }

  // Five tasks that cannot have replicas, and budgets on most nodes.
  Fleet random_fleet(unsigned seed) {
    std::mt19937 random(seed);
    const auto between = [&](double low, double high) { return low + (high - low) * static_cast<double>(random()) / 0x1p32; };
    for (Node& node : site_.nodes)
      node.power =
          Power{.compute_w = between(2, 12), .transmit_w = between(1, 4), .receive_w = between(1, 3), .idle_w = between(0, 1)};
    std::string tasks;
    for (const char* name : {"a", "b", "c", "d", "e"}) {
      const char* source = std::array{"cam1", "cam2", "gw1", "gw2"}[random() % 4];
      tasks += task(name, source, between(0.3, 1.2));
    }
    Fleet fleet = read("{}", tasks).value();
    fleet.profile_margin = between(1, 1.3);
    for (FleetTask& each : fleet.tasks) each.frames.kind = FrameOrigin::Kind::kCamera;
    for (const Node& node : site_.nodes)
      if (random() % 5 > 0) fleet.power_budget_w[node.name] = node.power->idle_w + between(0.01, 0.2);
    return fleet;
  }

  // From the figures of test_site.h, without the cost model.
  static NodeWatts with_task(const Fleet& fleet, std::size_t j, std::uint32_t blocks, NodeWatts watts) {
    constexpr std::array kSeconds{0.0, 0.004, 0.010, 0.012};
    constexpr std::array kBytes{1e5, 1e4, 1e3};
    const auto spend = [&](std::size_t node, double Power::*state, double seconds) {
      const Power& power = *fleet.cluster.nodes[node].power;
      watts[node] += fleet.tasks[j].rate_hz * seconds * (power.*state - power.idle_w);
    };
    const auto call = [&](std::size_t from, std::size_t to, double bytes, double bytes_per_s) {
      spend(from, &Power::transmit_w, bytes / bytes_per_s);
      spend(to, &Power::receive_w, bytes / bytes_per_s);
      spend(to, &Power::transmit_w, 100 / bytes_per_s);
      spend(from, &Power::receive_w, 100 / bytes_per_s);
    };
    const std::size_t source = fleet.tasks[j].sources[0].node, gateway = source < kGw1 ? source + kGw1 : source;
    if (source != gateway) call(source, gateway, kBytes[0], 1e7);
    if (blocks < 3) call(gateway, kCloud, kBytes[blocks], 1e6);
    spend(gateway, &Power::compute_w, fleet.profile_margin * kSeconds[blocks] * (gateway == kGw1 ? 2 : 1));
    spend(kCloud, &Power::compute_w, fleet.profile_margin * (kSeconds[3] - kSeconds[blocks]));
    return watts;
  }
  NodeWatts idle() const {
    NodeWatts watts{};
    for (std::size_t node = 0; node < watts.size(); ++node) watts[node] = site_.nodes[node].power->idle_w;
    return watts;
  }
  bool is_within(const Fleet& fleet, const NodeWatts& watts) const {
    return std::ranges::all_of(fleet.power_budget_w,
                               [&](const auto& budget) { return watts[node_index(site_, budget.first)] <= budget.second; });
  }
  std::uint32_t most_tasks(const Fleet& fleet, std::size_t first, const NodeWatts& watts) const {
    if (first == fleet.tasks.size()) return 0;
    std::uint32_t most = most_tasks(fleet, first + 1, watts);
    for (std::uint32_t blocks = 0; blocks <= 3; ++blocks)
      if (const NodeWatts more = with_task(fleet, first, blocks, watts); is_within(fleet, more))
        most = std::max(most, 1 + most_tasks(fleet, first + 1, more));
    return most;
  }
  void check_watts(const Fleet& fleet, const FleetPlan& plan) const {
    NodeWatts watts = idle();
    for (std::size_t j = 0; j < plan.tasks.size(); ++j)
      if (plan.tasks[j].admitted) watts = with_task(fleet, j, plan.tasks[j].blocks, watts);
    EXPECT_TRUE(is_within(fleet, watts));
    EXPECT_EQ(plan.power.size(), fleet.power_budget_w.size());
    for (const PlannedPower& power : plan.power) EXPECT_NEAR(power.planned_w, watts[node_index(site_, power.node)], 1e-7);
  }

  Cluster site_ = parse_cluster(kSite, "site.yaml").value();
};

TEST_F(PowerBudget, EnumerationAgrees) {
  int binding = 0;
  for (unsigned seed = 0; seed < 300; ++seed) {
    SCOPED_TRACE(seed);
    const Fleet fleet = random_fleet(seed);
    const FleetPlan plan = planned(fleet);
    EXPECT_EQ(plan.admitted(), most_tasks(fleet, 0, idle()));
    check_watts(fleet, plan);
    binding += plan.admitted() < 5 ? 1 : 0;
    for (const FleetTaskPlan& each : plan.tasks)
      EXPECT_TRUE(each.admitted || each.why.starts_with("over the power budget of")) << each.why;
  }
  EXPECT_GT(binding, 150);
}

TEST_F(PowerBudget, ALargerBudgetAdmitsNoFewerTasks) {
  for (unsigned seed = 0; seed < 40; ++seed) {
    Fleet fleet = random_fleet(seed);
    std::uint32_t before = planned(fleet).admitted();
    for (const double more_w : {0.01, 0.03, 0.1, 10.0})
      for (auto& [node, budget_w] : fleet.power_budget_w) {
        budget_w += more_w;
        const std::uint32_t now = planned(fleet).admitted();
        EXPECT_GE(now, before) << "seed " << seed;
        before = now;
      }
    EXPECT_EQ(before, 5U) << "seed " << seed;
  }
}

TEST_F(PowerBudget, OtherPoliciesKeepIt) {
  for (unsigned seed = 0; seed < 5; ++seed)
    for (const char* policy : {"li2018", "balanced", "price-recut"}) {
      const Fleet fleet = random_fleet(seed);
      check_watts(fleet, planned(fleet, {.policy = policy, .search_steps = 100}));
    }
}

// The cheapest cut for gw2 is after conv: 4 ms * 10 W + 10 ms * 2 W + 0.1 ms * 1 W = 60.1 mJ.
TEST_F(PowerBudget, TheAdviceOfARefusalIsEnough) {
  Fleet fleet = read("{gw2: 1.3W}", task("a", "gw2", 10)).value();
  const FleetTaskPlan refused = planned(fleet).tasks[0];
  EXPECT_THAT(refused.why, HasSubstr("over the power budget of gw2 (1.3"));
  ASSERT_EQ(refused.needs.size(), 1U);
  EXPECT_NEAR(refused.needs[0].needs, 0.601, 0.015);
  EXPECT_NEAR(refused.max_rate_hz.value(), 0.3 / 0.0601, 0.11);
  EXPECT_EQ(planned(read("{gw2: 1.3W}", task("a", "gw2", *refused.max_rate_hz)).value()).admitted(), 1U);
  fleet.power_budget_w["gw2"] += refused.needs[0].needs - refused.needs[0].free;
  EXPECT_EQ(planned(fleet).admitted(), 1U);
}

TEST_F(PowerBudget, ManyTasksFillItExactly) {
  EXPECT_EQ(planned(read("{gw2: 1.601W}", task("a", "gw2", 0.1, ", count: 150")).value()).admitted(), 100U);
}

TEST_F(PowerBudget, ACamerasDecoderCounts) {
  Fleet fleet = read("{gw2: 3W}", task("a", "gw1", 1)).value();
  fleet.tasks[0].camera.decoding = {{kGw2, 0.1}};
  EXPECT_NEAR(planned(fleet).power[0].planned_w, 2, 1e-9);
  fleet.power_budget_w["gw2"] = 1.9;
  const FleetTaskPlan refused = planned(fleet).tasks[0];
  EXPECT_THAT(refused.why, HasSubstr("power budget of gw2"));
  EXPECT_FALSE(refused.max_rate_hz);
}

// The two share no engine or link. Each takes 20 mW of the camera's radio.
TEST_F(PowerBudget, ASubmittedTaskEvictsOneThatOnlySharesItsRadio) {
  site_.links.insert(site_.links.begin(), site_.links.front());
  site_.links[1].to = static_cast<NodeId>(kGw2);
  const Fleet fleet =
      read("{cam1: 1.03W}", task("a", "cam1", 1, ", node: gw1") + task("b", "cam1", 1, ", node: gw2, priority: 1")).value();
  const Placement running{TaskPlacement{{.gateway = kGw1, .server = kGw1, .blocks = 3}}, std::nullopt};
  EXPECT_THAT(readmit(fleet, profiles(fleet), running, 1, {}, {}).value().why, HasSubstr("power budget of cam1"));
  EXPECT_THAT(readmit(fleet, profiles(fleet), running, 1, {.evictions = 1}, {}).value().evicted, ::testing::ElementsAre(0U));
}

// The whole task would take 130 mW of gw2 and 250 mW of gw1.
TEST_F(PowerBudget, ReplicasShareTheWatts) {
  site_.links = {site_.links[0], site_.links[0]};
  site_.links[1].to = static_cast<NodeId>(kGw2);
  const FleetPlan plan = planned(read("{gw1: 1.15W, gw2: 1.1W}", task("a", "cam1", 1)).value());
  EXPECT_EQ(plan.tasks[0].routes.size(), 2U);
  EXPECT_NEAR(plan.power[0].planned_w, 1.125, 1e-4);
  EXPECT_NEAR(plan.power[1].planned_w, 1.065, 1e-4);
}

// Without the cloud a request takes 120 mJ of gw2, so 1 W allows 8 a second.
TEST_F(PowerBudget, AnOutageLowersTheRateUntilItIsOver) {
  const Fleet fleet = read("{gw2: 2W}", task("a", "gw2", 16)).value();
  const TaskPlacement home = planned(fleet).tasks[0].routes;
  std::vector<TaskHistory> history{{.current = home, .home = home, .full_rate_hz = 16}};
  Fleet site = without(fleet, {.nodes = {kCloud}});
  site.tasks = fleet.tasks;
  EXPECT_THAT(replan(site, profiles(fleet), history, {}, {}).value().plan.tasks[0].why, HasSubstr("power budget of gw2"));
  history[0].may_lower_rate = true;
  Replanned next = replan(site, profiles(fleet), history, {}, {}).value();
  EXPECT_EQ(next.fleet.tasks[0].rate_hz, 8);
  check_watts(next.fleet, next.plan);
  history[0].current = next.plan.tasks[0].routes;
  site = fleet;
  site.tasks = next.fleet.tasks;
  next = replan(site, profiles(fleet), history, {}, {}).value();
  EXPECT_EQ(next.fleet.tasks[0].rate_hz, 16);
  EXPECT_EQ(next.plan.tasks[0].routes, home);
  site = without(fleet, {.slow = {{SiteResource::engine(kGw2), {.factor = 2}}}});
  site.tasks = fleet.tasks;
  EXPECT_FALSE(plan_as(site, profiles(fleet), {home}, {}).value());
}

TEST_F(PowerBudget, WhatCannotHonourItIsRefused) {
  site_.nodes[0].power.reset();
  site_.nodes[1].power = Power{.compute_w = 3};
  const std::string one = task("a", "gw1", 1);
  for (const auto& [budget, cause] : {std::pair("5W", "expected watts by node"),
                                      {"{gw3: 5W}", "no node of the cluster is named 'gw3'"},
                                      {"{gw1: 5J}", "power_budget.gw1"},
                                      {"{gw1: 2000kW}", "at most"},
                                      {"{gw1: 1W}", "when idle"},
                                      {"{cam1: 5W}", "node 'cam1' needs `power`"},
                                      {"{cam2: 5W}", "node 'cam2' needs `transmit`"},
                                      {"{gw1: 5W}\npolicy: all-edge", "policy 'all-edge'"},
                                      {"{gw1: 5W}\nmodel: extended", "requires `model: queueing`"}})
    EXPECT_THAT(message(read(budget, one)), HasSubstr(cause));
  EXPECT_THAT(message(read("{gw1: 5W}", task("a", "gw1", 1, ", tiles: 2x2"))), HasSubstr("`tiles` cannot use node 'gw1'"));
  const Fleet fleet = read("{gw2: 5W}", one).value();
  EXPECT_THAT(message(plan_fleet(fleet, profiles(fleet), {.policy = "all-cloud"})), HasSubstr("`power_budget`"));
  EXPECT_THAT(message(plan_fleet(fleet, profiles(fleet), {.model = FleetModelKind::kPaper})), HasSubstr("`power_budget`"));
  EXPECT_THAT(message(site_instance(fleet, profiles(fleet))), HasSubstr("`power_budget`"));
  FleetTask group = fleet.tasks[0], thief = group;
  group.devices = {kGw2};
  thief.stealing = WorkStealing{.nodes = {"gw2"}};
  EXPECT_THAT(budget_conflict(fleet, group, false), HasSubstr("`devices` cannot use node 'gw2'"));
  EXPECT_THAT(budget_conflict(fleet, thief, true), HasSubstr("`tiles` cannot use node 'gw2'"));
}

}  // namespace
}  // namespace tideline::fleet
