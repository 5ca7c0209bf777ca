// The offline policies: what the paper's algorithm does as printed, what the better ones promise, and how the answers change with
// the instance. Whole rules are tested on many seeds; a failure prints the seed.
#include "planning/schedule/policy.h"

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <sstream>

#include <gtest/gtest.h>

#include "planning/schedule/dual.h"
#include "planning/schedule/greedy.h"
#include "planning/schedule/price.h"
#include "planning/schedule/room.h"
#include "planning/schedule/test_instances.h"

namespace tideline::schedule {
namespace {

PolicyOptions quick(std::uint64_t steps = 2000) {
  return {.seed = 1, .time_limit = std::chrono::seconds(20), .search_steps = steps, .threads = 2};
}

Schedule run(std::string_view policy, const Instance& instance, const PolicyOptions& options = quick()) {
  auto answer = run_policy(policy, instance, options);
  EXPECT_TRUE(answer) << policy << ": " << answer.error().message;
  return answer ? answer->schedule : Schedule{};
}

Instance one_server(double bandwidth, double capacity, std::vector<TaskModel> models) {
  Instance instance;
  instance.servers = {{.bandwidth_mbit_s = bandwidth, .capacity_gflop_s = capacity}};
  instance.models = std::move(models);
  return instance;
}

void add_task(Instance& instance, std::uint32_t model, double data_mb_s) {
  instance.tasks.push_back({.model = model, .latency_s = 1, .first_touch = instance.touches.size(), .touch_count = 1});
  instance.touches.push_back({.server = 0, .data_mb_s = data_mb_s});
}

TEST(Li2018, TriesTheLargestProductFirstAndThenItsNeighbours) {
  // r * l: 1, 4, 3, 4: the maximum is reached at 2 and 4; the shallower counts. Then 1 and 3 (distance 1, the shallower first),
  // then 4.
  const TaskModel model{.name = "m", .layers = {{1, 1}, {1, 4}, {0.5, 6}, {0.5, 8}}};
  EXPECT_EQ(li2018_first_choice(model), 2u);
  EXPECT_EQ(li2018_try_order(model), (std::vector<std::uint32_t>{2, 1, 3, 4}));
}

TEST(Li2018, ChoosesDominatedCutsAsPrinted) {
  // The second cut is worse in both demands and has the larger product: the paper takes it, price never does (A11).
  Instance instance = one_server(100, 10, {{.name = "m", .layers = {{0.2, 1}, {0.4, 2}}}});
  add_task(instance, 0, 1);
  EXPECT_EQ(run("li2018", instance).layers[0], 2u);
  EXPECT_EQ(run("price", instance).layers[0], 1u);
  EXPECT_EQ(run("balanced", instance).layers[0], 1u);
}

TEST(Li2018, FallsBackToAnotherCutWhenTheFirstDoesNotFit) {
  // Q = 1 s: cut 1 needs 8 Mbit/s, cut 2 needs 4 Mbit/s and twice the work. Two tasks fill the compute at cut 2; the third goes
  // at 1.
  Instance instance = one_server(16, 5, {{.name = "m", .layers = {{1, 1}, {0.5, 2.1}}}});
  for (int j = 0; j < 4; ++j) add_task(instance, 0, 1);
  EXPECT_EQ(run("li2018", instance).layers, (std::vector<std::uint32_t>{2, 2, 0, 0}));
  instance.servers[0].capacity_gflop_s = 5.2;
  EXPECT_EQ(run("li2018", instance).layers, (std::vector<std::uint32_t>{2, 2, 1, 0}));
}

TEST(Li2018, AllServersOrNone) {
  Instance instance = one_server(100, 10, {{.name = "m", .layers = {{1, 1}}}});
  instance.servers.push_back({.bandwidth_mbit_s = 100, .capacity_gflop_s = 0.5});
  instance.tasks = {{.model = 0, .latency_s = 1, .first_touch = 0, .touch_count = 2}};
  instance.touches = {{.server = 0, .data_mb_s = 1}, {.server = 1, .data_mb_s = 1}};
  EXPECT_EQ(run("li2018", instance).deployed(), 0u);
}

// T6: the ratio 2/V of the paper is wrong. Task 0 comes first by its smaller data and takes the whole compute: 1 of 11 tasks,
// where the paper promises no less than V/2 = 0.4 of the best. With more light tasks the ratio is as bad as one likes.
TEST(Li2018, CounterexampleToTheRatio) {
  const std::string path = std::string(std::getenv("TIDELINE_SOURCE_DIR")) + "/examples/schedule/ratio_counterexample.json";
  std::stringstream text;
  text << std::ifstream(path).rdbuf();
  const auto instance = parse_instance(text.str(), path);
  ASSERT_TRUE(instance) << instance.error().message;
  EXPECT_EQ(run("li2018", *instance).deployed(), 1u);
  EXPECT_EQ(run("price", *instance).deployed(), 10u);
  EXPECT_LT(run("li2018", *instance).deployed(), instance->bandwidth_share / 2 * run("exhaustive", *instance).deployed());
}

// T10: with one model and one server per task all demands are proportional, and smallest first is optimal.
TEST(Li2018, OptimalForOneModelOnSingleHomes) {
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    Instance instance = tight_instance("single-home", 4, 60, seed);
    instance.models.resize(1);
    instance.models[0].layers.resize(1);
    for (Task& task : instance.tasks) task.model = 0;
    const auto greedy = run("li2018", instance);
    const auto price = run("price", instance);
    EXPECT_EQ(greedy.deployed(), price.tasks_max) << "seed " << seed;
    EXPECT_EQ(greedy.deployed(), price.deployed()) << "seed " << seed;
    EXPECT_LT(greedy.deployed(), 60u) << "the test needs an instance on which not everything fits";
  }
}

TEST(Fixed, RunsSoManyLayersOrAllOfThem) {
  const Instance instance = tight_instance("c2", 10, 50, 3);
  const auto two = run("fixed:2", instance);
  for (const std::uint32_t k : two.layers) EXPECT_TRUE(k == 0 || k == 2);
  const auto nine = run("fixed:9", instance);
  for (std::size_t j = 0; j < nine.layers.size(); ++j)
    EXPECT_TRUE(nine.layers[j] == 0 ||
                nine.layers[j] == std::min<std::size_t>(9, instance.model_of(instance.tasks[j]).layers.size()));
  for (const char* bad : {"fixed", "fixed:", "fixed:0", "fixed:-1", "fixed:x", "fixed:2x"})
    EXPECT_FALSE(run_policy(bad, instance, quick())) << bad;
}

TEST(Policies, UnknownOnesAreNamed) {
  const Instance instance = tight_instance("c2", 4, 5, 1);
  const auto answer = run_policy("blanced", instance, quick());
  ASSERT_FALSE(answer);
  EXPECT_EQ(answer.error().code, ErrorCode::kInvalidArgument);
  EXPECT_NE(answer.error().message.find("did you mean 'balanced'"), std::string::npos);
  EXPECT_FALSE(run_policy("price:3", instance, quick()));
}

TEST(Policies, NoTasksAndImpossibleTasks) {
  Instance instance = one_server(10, 10, {{.name = "m", .layers = {{1, 1}}}});
  for (const char* policy : {"li2018", "fixed:1", "balanced", "price", "exhaustive"})
    EXPECT_EQ(run(policy, instance).deployed(), 0u);
  add_task(instance, 0, 1000);
  for (const char* policy : {"li2018", "fixed:1", "balanced", "price", "exhaustive"})
    EXPECT_EQ(run(policy, instance).deployed(), 0u);
}

TEST(Room, TheFittingCutsAreThoseThatFitOneByOne) {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    const Instance instance = tight_instance(seed % 2 == 0 ? "c2" : "real", 6, 40, seed);
    const CutTable cuts(instance);
    Room room(instance);
    for (const Task& task : instance.tasks) {
      const CutRange range = room.fitting(task, cuts.of(task));
      for (std::uint32_t c = 0; c < cuts.of(task).size(); ++c)
        EXPECT_EQ(c >= range.first && c < range.end, room.fits(task, cuts.of(task)[c])) << "seed " << seed;
      if (!range.empty()) room.take(task, cuts.of(task)[range.first]);
    }
  }
}

TEST(Room, ParetoCutsAreExactlyTheUndominated) {
  const TaskModel model{.name = "m", .layers = {{0.5, 1}, {0.6, 2}, {0.5, 2}, {0.3, 3}, {0.3, 3}, {0.4, 4}, {0.1, 5}}};
  std::vector<std::uint32_t> kept;
  for (const Cut& cut : pareto_cuts(model)) kept.push_back(cut.layers);
  EXPECT_EQ(kept, (std::vector<std::uint32_t>{1, 4, 7}));
}

// T11.
TEST(Price, NeverUsesADominatedCut) {
  const Instance instance = tight_instance("real", 10, 200, 4);
  const auto schedule = run("price", instance);
  for (std::size_t j = 0; j < schedule.layers.size(); ++j) {
    const auto& layers = instance.model_of(instance.tasks[j]).layers;
    if (schedule.layers[j] == 0) continue;
    const Layer& used = layers[schedule.layers[j] - 1];
    for (const Layer& other : layers)
      EXPECT_FALSE(other.ratio <= used.ratio && other.gflop_per_mb <= used.gflop_per_mb && !(other == used)) << "task " << j;
  }
}

// T4, with a margin of its own: these are the figures of docs/internals/scheduling.md.
TEST(Price, NearTheBoundOnPublishedSizes) {
  for (const char* kind : {"c2", "real"}) {
    for (std::uint64_t seed = 1; seed <= 5; ++seed) {
      const Instance instance = *generate_instance({.kind = kind, .servers = 50, .tasks = 1000, .seed = seed});
      const auto schedule = run("price", instance, quick(3000));
      EXPECT_GE(schedule.deployed(), 0.993 * schedule.upper_bound) << kind << " seed " << seed;
      EXPECT_LE(schedule.deployed(), schedule.tasks_max) << kind << " seed " << seed;
      EXPECT_GT(schedule.deployed(), run("balanced", instance).deployed()) << kind << " seed " << seed;
      EXPECT_GT(run("balanced", instance).deployed(), run("li2018", instance).deployed()) << kind << " seed " << seed;
    }
  }
}

TEST(Price, SolvesSingleHomesExactly) {
  for (std::uint64_t seed = 1; seed <= 3; ++seed) {
    const auto schedule = run("price", *generate_instance({.kind = "single-home", .servers = 50, .tasks = 1000, .seed = seed}));
    EXPECT_GE(schedule.deployed() + 1, schedule.tasks_max) << "seed " << seed;
  }
}

TEST(Price, SameStepsSameSchedule) {
  const Instance instance = tight_instance("c2", 20, 300, 8);
  EXPECT_EQ(run("price", instance).layers, run("price", instance).layers);
}

TEST(Price, EndsWhenCancelled) {
  const Instance instance = *generate_instance({.kind = "c2", .servers = 50, .tasks = 1000, .seed = 1});
  PolicyOptions options{.time_limit = std::chrono::hours(1)};
  options.cancel.cancel();
  const auto answer = run_policy("price", instance, options);
  ASSERT_FALSE(answer);
  EXPECT_EQ(answer.error().code, ErrorCode::kCancelled);
}

}  // namespace
}  // namespace tideline::schedule
