// Goal: every online policy keeps the constraints after every event, and reproduces what the technique notes found (T7-T9).
// Method: generated instances of the paper's set-up (first half arrivals, second half history), the independent checker after
// each event, hand-made instances where the right answer is known.
#include <algorithm>
#include <cmath>
#include <map>
#include <numbers>
#include <numeric>

#include <gtest/gtest.h>

#include "planning/schedule/checker.h"
#include "planning/schedule/generator.h"
#include "planning/schedule/online/cuts.h"
#include "planning/schedule/online/run.h"
#include "planning/schedule/online/threshold.h"
#include "planning/schedule/random.h"

namespace tideline::schedule {
namespace {

struct Family {
  Instance instance;
  Instance history;
};

Family make_setup(const std::string& kind, std::uint32_t servers, std::uint32_t tasks, std::uint64_t seed) {
  const auto all = generate_instance({.kind = kind, .servers = servers, .tasks = 2 * tasks, .seed = seed});
  EXPECT_TRUE(all) << all.error().message;
  return {slice_tasks(*all, 0, tasks), slice_tasks(*all, tasks, tasks)};
}

OnlineRun run(std::string_view policy, const Family& setup, std::uint32_t evictions_max = kNoLimit) {
  auto result = run_online(policy, {.instance = setup.instance, .history = &setup.history, .evictions_max = evictions_max},
                           all_arrive(setup.instance));
  EXPECT_TRUE(result) << policy << ": " << result.error().message;
  return *std::move(result);
}

// Arrivals with departures in between, from a seed: about a third of the tasks end while others still come.
std::vector<Event> with_departures(const Instance& instance, std::uint64_t seed) {
  Random random(seed);
  std::vector<Event> events;
  std::vector<std::uint32_t> present;
  for (std::uint32_t task = 0; task < instance.tasks.size(); ++task) {
    events.push_back({Event::Kind::kArrive, task});
    present.push_back(task);
    if (random.unit() < 0.35) {
      const std::uint32_t at = random.below(static_cast<std::uint32_t>(present.size()));
      events.push_back({Event::Kind::kDepart, present[at]});
      present.erase(present.begin() + at);
    }
  }
  return events;
}

TEST(OnlinePolicies, KeepEveryConstraintAfterEveryEventWithDepartures) {
  for (const std::string kind : {"c2", "single-home", "literal"}) {
    const Family setup = make_setup(kind, 6, 150, 3);
    for (const OnlinePolicyEntry& entry : online_policies()) {
      std::size_t checked = 0;
      const auto result =
          run_online(entry.name, {.instance = setup.instance, .history = &setup.history}, with_departures(setup.instance, 5),
                     {.after_event = [&](const std::vector<std::uint32_t>& layers) -> Status {
                       ++checked;
                       TIDELINE_TRY([[maybe_unused]] const auto report, check_schedule(setup.instance, layers));
                       return {};
                     }});
      ASSERT_TRUE(result) << kind << " " << entry.name << ": " << result.error().message;
      EXPECT_GT(checked, setup.instance.tasks.size());
      EXPECT_EQ(result->schedule.curve.size(), setup.instance.tasks.size());
    }
  }
}

TEST(OnlinePolicies, AnswerTheSameTwice) {
  const Family setup = make_setup("c2", 12, 250, 9);
  for (const OnlinePolicyEntry& entry : online_policies()) {
    const OnlineRun a = run(entry.name, setup);
    const OnlineRun b = run(entry.name, setup);
    EXPECT_EQ(a.schedule.layers, b.schedule.layers) << entry.name;
    EXPECT_EQ(a.schedule.curve, b.schedule.curve) << entry.name;
  }
}

TEST(OnlinePolicies, EvictNoMoreThanAllowed) {
  const Family setup = make_setup("c2", 10, 300, 4);
  for (const OnlinePolicyEntry& entry : online_policies()) {
    const OnlineRun free = run(entry.name, setup);
    if (!entry.evicts) {
      EXPECT_EQ(free.schedule.evicted, 0u) << entry.name;
    }
    EXPECT_EQ(run(entry.name, setup, 0).schedule.evicted, 0u) << entry.name;
    EXPECT_LE(run(entry.name, setup, 2).evicted_at_once_max, 2u) << entry.name;
  }
  // The limit bites: without it these two evict more than two at once.
  EXPECT_GT(run("fifo", setup).evicted_at_once_max, 2u);
}

// T7: the rule as printed turns nearly everything away, on any family.
TEST(Li2018Online, TheLiteralRuleDeploysAtMostTwoPercent) {
  for (const std::uint64_t seed : {1, 2, 3})
    EXPECT_LE(run("li2018-online", make_setup("c2", 50, 1000, seed)).schedule.curve.back(), 20u);
}

// T8: the threshold that was meant.
TEST(ZclThreshold, FallsFromEverythingToTheSmallest) {
  const double w_min = 0.01;
  const double w_max = 0.1;
  EXPECT_NEAR(zcl_threshold(0, w_min, w_max), std::numbers::e * w_max, 1e-15);
  EXPECT_NEAR(zcl_threshold(1, w_min, w_max), w_min, 1e-15);
  for (double z = 0; z < 1; z += 0.01) EXPECT_GT(zcl_threshold(z, w_min, w_max), zcl_threshold(z + 0.01, w_min, w_max));
  // As printed it is the other way round: w_min * e^2 on a free server, so a task of w_max may never be admitted.
  EXPECT_NEAR(li2018_threshold(1, w_min, w_max), w_min * std::numbers::e * std::numbers::e, 1e-15);
}

// T9, with the means over five held-out seeds.
TEST(PriceSwap, NeverFallsAndBeatsTheEvictingBaselinesAtEveryPoint) {
  std::vector<std::string_view> names{"price-swap", "price-recut", "fifo", "lbf"};
  std::vector<std::vector<double>> sums(names.size(), std::vector<double>(10));
  for (std::uint64_t seed = 101; seed <= 105; ++seed) {
    const Family setup = make_setup("c2", 50, 1000, seed);
    for (std::size_t p = 0; p < names.size(); ++p) {
      const OnlineRun result = run(names[p], setup);
      const auto& curve = result.schedule.curve;
      for (std::size_t n = 0; n < 10; ++n) sums[p][n] += curve[100 * n + 99];
      if (p < 2) {
        EXPECT_TRUE(std::is_sorted(curve.begin(), curve.end())) << names[p];
      }
    }
  }
  for (std::size_t n = 0; n < 10; ++n)
    for (const std::size_t baseline : {2, 3}) {
      EXPECT_GE(sums[0][n], sums[baseline][n]) << n;
      EXPECT_GE(sums[1][n], sums[baseline][n]) << n;
    }
  EXPECT_GT(sums[1][9], sums[0][9]);  // changing a neighbour's k is worth more than trading places
}

TEST(Auto, BecomesTheBestOnTheHistory) {
  const Family setup = make_setup("single-home", 20, 400, 11);
  const OnlineRun chosen = run("auto", setup);
  ASSERT_FALSE(chosen.schedule.chosen.empty());
  EXPECT_EQ(chosen.schedule.curve, run(chosen.schedule.chosen, setup).schedule.curve);
  // On what came after, no other is better by more than the noise of a history.
  for (const OnlinePolicyEntry& entry : online_policies())
    if (entry.name != "auto") {
      EXPECT_GE(chosen.schedule.curve.back() + 4, run(entry.name, setup).schedule.curve.back()) << entry.name;
    }
}

// System: one server, two models that use only the link or only the processor. Expectation: first-fit keeps what came first,
// departures make room again, and the room is exact.
TEST(FirstFit, DeparturesGiveTheirRoomBack) {
  Instance instance{.bandwidth_share = 1,
                    .servers = {{.bandwidth_mbit_s = 80, .capacity_gflop_s = 10}},
                    .models = {{.name = "m", .layers = {{.ratio = 1, .gflop_per_mb = 5}}}}};
  for (std::uint64_t j = 0; j < 4; ++j) {
    instance.tasks.push_back({.model = 0, .latency_s = 1, .first_touch = j, .touch_count = 1});
    instance.touches.push_back({.server = 0, .data_mb_s = 1});  // half the processor each
  }
  const std::vector<Event> events{{Event::Kind::kArrive, 0},
                                  {Event::Kind::kArrive, 1},
                                  {Event::Kind::kArrive, 2},
                                  {Event::Kind::kDepart, 0},
                                  {Event::Kind::kArrive, 3}};
  const auto result = run_online("first-fit", {.instance = instance}, events);
  ASSERT_TRUE(result);
  EXPECT_EQ(result->schedule.layers, (std::vector<std::uint32_t>{0, 1, 0, 1}));
  EXPECT_EQ(result->schedule.curve, (std::vector<std::uint32_t>{1, 2, 2, 2}));
}

// System: the processor is full of one task that could as well run shallow. Expectation: price-recut moves it and evicts nobody.
TEST(PriceRecut, ChangesANeighboursCutInsteadOfTurningAway) {
  Instance instance{
      .bandwidth_share = 1,
      .servers = {{.bandwidth_mbit_s = 80, .capacity_gflop_s = 10}},
      .models = {{.name = "either", .layers = {{.ratio = 0.9, .gflop_per_mb = 0}, {.ratio = 0, .gflop_per_mb = 10}}},
                 {.name = "processor", .layers = {{.ratio = 0.05, .gflop_per_mb = 9}}}}};
  instance.tasks = {{.model = 0, .latency_s = 0.1, .first_touch = 0, .touch_count = 1},
                    {.model = 1, .latency_s = 0.1, .first_touch = 1, .touch_count = 1}};
  instance.touches = {{.server = 0, .data_mb_s = 1}, {.server = 0, .data_mb_s = 1}};
  // A history in which the link is dear, so that the first task starts deep.
  Instance history = instance;
  history.models = {{.name = "link", .layers = {{.ratio = 0.8, .gflop_per_mb = 0.1}}}};
  history.tasks.assign(20, {.model = 0, .latency_s = 0.1, .first_touch = 0, .touch_count = 1});
  const OnlineRequest request{.instance = instance, .history = &history};
  const auto recut = run_online("price-recut", request, all_arrive(instance));
  ASSERT_TRUE(recut);
  EXPECT_EQ(recut->schedule.layers, (std::vector<std::uint32_t>{1, 1}));
  EXPECT_EQ(recut->schedule.recut, 1u);
  EXPECT_EQ(recut->schedule.evicted, 0u);
  const auto swap = run_online("price-swap", request, all_arrive(instance));
  ASSERT_TRUE(swap);
  EXPECT_EQ(swap->schedule.curve.back(), 1u);
}

TEST(Fifo, EvictsTheOldestAndNobodyForATaskThatCannotFit) {
  Instance instance{.bandwidth_share = 1,
                    .servers = {{.bandwidth_mbit_s = 80, .capacity_gflop_s = 10}},
                    .models = {{.name = "m", .layers = {{.ratio = 0.1, .gflop_per_mb = 5}}}}};
  const double data[] = {1, 1, 3, 1};
  for (std::uint64_t j = 0; j < 4; ++j) {
    instance.tasks.push_back({.model = 0, .latency_s = 1, .first_touch = j, .touch_count = 1});
    instance.touches.push_back({.server = 0, .data_mb_s = data[j]});
  }
  const auto result = run_online("fifo", {.instance = instance}, all_arrive(instance));
  ASSERT_TRUE(result);
  EXPECT_EQ(result->schedule.layers, (std::vector<std::uint32_t>{0, 1, 0, 1}));
  EXPECT_EQ(result->schedule.evicted, 1u);
}

TEST(Cuts, PapersCutAndTheOrderOfTheOthers) {
  const TaskModel model{
      .name = "m",
      .layers = {{.ratio = 0.8, .gflop_per_mb = 1}, {.ratio = 0.5, .gflop_per_mb = 3}, {.ratio = 0.1, .gflop_per_mb = 6}}};
  EXPECT_EQ(li2018_cut(model), 2u);
  EXPECT_EQ(nearest_first(2, 5), (std::vector<std::uint32_t>{2, 1, 3, 4, 5}));
  EXPECT_EQ(nearest_first(5, 5), (std::vector<std::uint32_t>{5, 4, 3, 2, 1}));
}

TEST(Events, ReadBackAndRefuseNonsense) {
  const Family setup = make_setup("c2", 4, 20, 1);
  const std::vector<Event> events = with_departures(setup.instance, 2);
  const auto read = parse_events(write_events(events), "e.json", setup.instance);
  ASSERT_TRUE(read) << read.error().message;
  EXPECT_EQ(*read, events);
  for (const std::string_view bad :
       {R"({"arrive": 0})", R"([{"arrive": 20}])", R"([{"arrive": -1}])", R"([{"arrive": 1}, {"arrive": 1}])",
        R"([{"depart": 1}])", R"([{"arrive": 1}, {"depart": 1}, {"depart": 1}])", R"([{"arrive": 1, "at": 3}])",
        R"([{"arrive": 0.5}])", R"([3])", R"([{}])"}) {
    const auto refused = parse_events(bad, "e.json", setup.instance);
    ASSERT_FALSE(refused) << bad;
    EXPECT_EQ(refused.error().code, ErrorCode::kInvalidArgument);
    EXPECT_NE(refused.error().message.find("e.json"), std::string::npos);
  }
}

TEST(WithoutHistory, ThePricePoliciesLearnFromWhatArrives) {
  std::map<std::string_view, double> sums;
  const std::vector<std::string_view> names{"price-relearn", "price-swap", "price-recut", "auto", "balanced-online", "first-fit"};
  for (std::uint64_t seed = 1; seed <= 3; ++seed) {
    const Family setup = make_setup("c2", 20, 500, seed);
    for (const std::string_view name : names) {
      const auto run = run_online(name, {.instance = setup.instance}, all_arrive(setup.instance));
      ASSERT_TRUE(run) << name << ": " << run.error().message;
      ASSERT_TRUE(check_schedule(setup.instance, run->schedule.layers)) << name;
      sums[name] += run->schedule.curve.back();
      EXPECT_EQ(run->schedule.chosen, name == "auto" ? "price-recut" : "");
    }
    // Departures too, and the same answer again.
    const OnlineRequest request{.instance = setup.instance};
    const auto once = run_online("price-recut", request, with_departures(setup.instance, 5));
    const auto again = run_online("price-recut", request, with_departures(setup.instance, 5));
    ASSERT_TRUE(once && again);
    EXPECT_TRUE(check_schedule(setup.instance, once->schedule.layers));
    EXPECT_EQ(once->schedule.layers, again->schedule.layers);
  }
  EXPECT_GT(sums["price-recut"], 1.1 * sums["balanced-online"]);
  EXPECT_GT(sums["price-swap"], 1.1 * sums["balanced-online"]);
  EXPECT_GT(sums["price-relearn"], sums["first-fit"]);
}

TEST(MakeOnlinePolicy, NamesWhatIsMissing) {
  const Family setup = make_setup("c2", 4, 20, 1);
  const auto unknown = make_online_policy("price-swop", {.instance = setup.instance, .history = &setup.history});
  ASSERT_FALSE(unknown);
  EXPECT_NE(unknown.error().message.find("price-swap"), std::string::npos);
  const auto no_history = make_online_policy("zcl", {.instance = setup.instance});
  ASSERT_FALSE(no_history);
  EXPECT_NE(no_history.error().message.find("--history"), std::string::npos);
  const Family other = make_setup("c2", 5, 20, 1);
  EXPECT_FALSE(make_online_policy("zcl", {.instance = setup.instance, .history = &other.history}));
}

}  // namespace
}  // namespace tideline::schedule
