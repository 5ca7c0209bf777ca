// Goal: a fleet's tasks run variants only within their limit and only where the full model does not fit, and return to it.
// Method: a site with made-up profiles; plans are compared with plan_as() of other assignments of models on a lone gateway.
#include <algorithm>
#include <array>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "core/base/rounds_fixture.h"
#include "planning/fleet/outage.h"
#include "planning/fleet/replan.h"
#include "planning/fleet/task_check.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet::variant_fleets {
namespace {

constexpr std::size_t kGateway = 0, kServer = 1;
constexpr const char* kCluster = R"(version: 2
nodes:
  - {name: gateway, tier: edge, address: 127.0.0.1:1, workers: 1}
  - {name: server, tier: cloud, address: 127.0.0.1:2, workers: 1, slowdown: 1}
links:
  - {from: gateway, to: server, bandwidth: 1Gbit/s, rtt: 1ms, metered: false}
source: gateway
)";
using Names = std::vector<std::string>;

// The gateway takes 100 ms for the full model, 40 for `half` (accuracy 0.98) and 10 for `tiny` (0.9); the server a twentieth.
struct Site {
  explicit Site(const std::vector<std::string>& tasks) {
    std::string yaml = "version: 1\ncluster: site.yaml\nmodels: [{name: net, file: net.onnx}]\ntasks:\n";
    for (std::size_t j = 0; j < tasks.size(); ++j)
      yaml += fmt::format("  - {{name: t{}, model: net, source: gateway, tiles: off, {}}}\n", j, tasks[j]);
    fleet = parse_fleet(yaml, "fleet.yaml", [](const std::string&) { return parse_cluster(kCluster, "site.yaml"); }).value();
    add_variant(fleet, 0, "half", "half.onnx", 0.98);
    add_variant(fleet, 0, "tiny", "tiny.onnx", 0.9);
    for (const double ms : {100.0, 40.0, 10.0}) {
      std::vector<const Profile*>& of = profiles.of.emplace_back();
      for (const double scale : {1.0, 0.05}) {
        const Profile profile{.blocks = {{.name = "all", .time = Millis(ms * scale)}}, .cuts = {{.bytes = 1000}, {.bytes = 10}}};
        of.push_back(profiles.owned.emplace_back(std::make_shared<Profile>(profile)).get());
      }
    }
    history.resize(fleet.tasks.size());
  }

  Fleet without_server() const {
    Fleet site = without(fleet, {.nodes = {kServer}});
    site.tasks = fleet.tasks;
    return site;
  }

  // One step, with the history that a coordinator keeps. By task: "MODEL", "MODEL at RATE" or "down".
  Names replan_with(bool has_server) {
    Fleet site = has_server ? fleet : without_server();
    if (!last.empty()) site.tasks = last;
    const Replanned next = replan(site, profiles, history, {.moves = 4, .evictions = 16}, {}).value();
    last = next.fleet.tasks;
    Names names;
    for (std::size_t j = 0; j < last.size(); ++j) {
      const FleetTaskPlan& plan = next.plan.tasks[j];
      TaskHistory& past = history[j];
      past.current = plan.admitted ? std::optional(plan.routes) : std::nullopt;
      if (has_server && plan.variant.empty()) past.home = past.current;
      past.full_rate_hz = fleet.tasks[j].rate_hz;
      past.may_lower_rate = has_server;
      const std::string rate = last[j].rate_hz < past.full_rate_hz ? fmt::format(" at {:g}", last[j].rate_hz) : "";
      names.push_back(plan.admitted ? (plan.variant.empty() ? "full" : plan.variant) + rate : "down");
    }
    return names;
  }

  Fleet fleet;
  FleetProfiles profiles;
  std::vector<TaskHistory> history;
  std::vector<FleetTask> last;
};

// While the server is down. Before and afterwards all tasks must run the full model.
Names during_an_outage(const std::vector<std::string>& tasks) {
  Site site(tasks);
  const Names full(tasks.size(), "full");
  EXPECT_EQ(site.replan_with(true), full);
  Names during = site.replan_with(false);
  EXPECT_EQ(site.replan_with(true), full);
  return during;
}

TEST(VariantFleets, ATaskFallsBackNoFurtherThanItsRateAndDeadlineNeed) {
  EXPECT_EQ(during_an_outage({"rate: 5/s, deadline: 1s, min_accuracy: 0.9"}), Names{"full"});
  EXPECT_EQ(during_an_outage({"rate: 16/s, deadline: 1s, min_accuracy: 0.9"}), Names{"half"});
  EXPECT_EQ(during_an_outage({"rate: 48/s, deadline: 1s, min_accuracy: 0.9"}), Names{"tiny"});
  EXPECT_EQ(during_an_outage({"rate: 1/s, deadline: 80ms, min_accuracy: 0.9"}), Names{"half"});
  EXPECT_EQ(during_an_outage({"rate: 1/s, deadline: 30ms, min_accuracy: 0.9"}), Names{"tiny"});
}

TEST(VariantFleets, TheRateIsLoweredRatherThanTheAccuracyLimitBroken) {
  EXPECT_TRUE(during_an_outage({"rate: 48/s, deadline: 1s, min_accuracy: 0.95"})[0].starts_with("half at "));
  EXPECT_TRUE(during_an_outage({"rate: 48/s, deadline: 1s"})[0].starts_with("full at "));
  EXPECT_EQ(during_an_outage({"rate: 1/s, deadline: 30ms, min_accuracy: 0.95"}), Names{"down"});
}

TEST(VariantFleets, NeighboursMakeRoomUnlessTheyAreMoreImportant) {
  const std::string task = "rate: 8/s, deadline: 1s, min_accuracy: 0.95";
  EXPECT_EQ(during_an_outage({task, task}), (Names{"half", "half"}));
  const Names unequal = during_an_outage({task, task + ", priority: 1"});
  EXPECT_TRUE(unequal[0].starts_with("half at ")) << unequal[0];
  EXPECT_EQ(unequal[1], "full");
}

TEST(VariantFleets, PlansKeepTheLimitsAndNoTaskCouldHaveAMoreAccurateModel) {
  std::mt19937_64 random(48);
  int variants = 0, complete = 0;
  for (int round = 0; round < rounds(400); ++round) {
    SCOPED_TRACE(fmt::format("round {}", round));
    std::vector<std::string> tasks(2 + random() % 3);
    for (std::string& task : tasks)
      task = fmt::format("rate: {}/s, deadline: 2s{}", 1 + random() % 8,
                         std::array{"", ", min_accuracy: 0.95", ", min_accuracy: 0.9"}[random() % 3]);
    const Site site(tasks);
    const Fleet alone = site.without_server();
    const FleetPlan plan = plan_fleet(alone, site.profiles, {.explains_refusals = false}).value();
    const Fleet planned = with_variants(alone, plan);
    const auto holds = [&](const Fleet& fleet, const Placement& placement) {
      return plan_as(fleet, site.profiles, placement, {.explains_refusals = false}).value().has_value();
    };
    ASSERT_TRUE(holds(planned, placement_of(plan)));
    Fleet smallest = alone, strict = alone;
    for (std::size_t j = 0; j < tasks.size(); ++j) {
      const std::optional<double> least = alone.tasks[j].min_accuracy;
      EXPECT_GE(planned.models[planned.tasks[j].model].accuracy, least.value_or(1));
      smallest.tasks[j].model = !least ? 0 : *least > 0.9 ? 1 : 2;
      strict.tasks[j].min_accuracy.reset();
      variants += plan.tasks[j].variant.empty() ? 0 : 1;
      for (Fleet better = planned; plan.tasks[j].admitted && better.tasks[j].model-- > 0;)
        EXPECT_FALSE(holds(better, placement_of(plan))) << j;
    }
    EXPECT_GE(plan.admitted(), plan_fleet(strict, site.profiles, {.explains_refusals = false}).value().admitted());
    // If any assignment admits all tasks, then this one does.
    if (!holds(smallest, Placement(tasks.size(), TaskPlacement{{.gateway = kGateway, .server = kGateway, .blocks = 1}})))
      continue;
    EXPECT_EQ(plan.admitted(), tasks.size());
    ++complete;
  }
  EXPECT_GT(std::min(variants, complete), 15);
}

TEST(VariantFleets, ALimitThatCannotTakeEffectIsRefused) {
  const auto conflict = [](const std::string& keys) {
    const Site site({"rate: 1/s, deadline: 1s, " + keys});
    return min_accuracy_conflict(site.fleet, site.fleet.tasks[0]);
  };
  EXPECT_EQ(conflict("min_accuracy: 0.9"), "");
  const Site kept({"rate: 1/s, deadline: 1s, keep_on_source: 1"});
  EXPECT_NE(conflict_with(kept.fleet, kept.fleet.tasks[0], Feature::kMinAccuracy).find("keep_on_source"), std::string::npos);
  Site site({"rate: 1/s, deadline: 1s, min_accuracy: 0.9"});
  EXPECT_FALSE(plan_fleet(site.fleet, site.profiles, {.model = FleetModelKind::kPaper}));
  site.fleet.models.resize(1);
  EXPECT_NE(min_accuracy_conflict(site.fleet, site.fleet.tasks[0]).find("lists any"), std::string::npos);
  site.fleet.models[0].accuracy = 0.8;
  EXPECT_NE(min_accuracy_conflict(site.fleet, site.fleet.tasks[0]).find("itself has"), std::string::npos);
}

}  // namespace
}  // namespace tideline::fleet::variant_fleets
