// Goal: what is said of graphs of ops is the best that there is, and the bound a bound.
// Method: seeded random graphs, small enough to try every placement on every route in every choice of codecs.
#include <algorithm>
#include <cmath>
#include <limits>
#include <numeric>

#include <gtest/gtest.h>

#include "core/base/rounds_fixture.h"
#include "planning/planner/search/graph_routes.h"
#include "planning/planner/search/graph_walks.h"
#include "random_graph.h"

namespace tideline::graph_walks {
namespace {

Table random_table(Dice& dice, std::uint32_t ops_max) {
  Table table;
  table.version = 2;
  const std::uint32_t devices = 1 + dice.below(4), ops = 2 + dice.below(ops_max - 1);
  for (std::uint32_t d = 0; d < devices; ++d) {
    table.devices.push_back("d" + std::to_string(d));
    if (d > 0) {
      const std::uint32_t to = dice.below(d);
      const bool turned = dice.below(2) == 0;
      table.links.push_back({.bytes_per_s = 500 + dice.whole(4000),
                             .rtt_ms = dice.whole(4),
                             .from = turned ? d : to,
                             .to = turned ? to : d,
                             .back_bytes_per_s = 500 + dice.whole(4000),
                             .metered = dice.below(2) == 0});
    }
  }
  if (devices > 2 && dice.below(2) == 0)
    table.links.push_back({.bytes_per_s = 1000, .rtt_ms = 1, .from = 0, .to = devices - 1, .back_bytes_per_s = 3000});
  table.source = dice.below(devices);
  table.device_memory_bytes.assign(devices, std::nullopt);
  for (std::uint32_t d = 0; d < devices; ++d)
    table.power.push_back(
        dice.below(3) == 0
            ? std::optional<TablePower>()
            : TablePower{
                  .compute_w = dice.whole(5), .transmit_w = dice.whole(3), .receive_w = dice.whole(2), .idle_w = dice.whole(1)});
  for (std::uint32_t i = 0; i < ops; ++i) {
    table.op_names.push_back("o" + std::to_string(i));
    table.order.push_back(i);
    const bool is_free = dice.below(4) == 0;
    for (std::uint32_t d = 0; d < devices; ++d) table.runtime_ms.push_back(is_free ? 0 : dice.whole(20));
    table.output_bytes.push_back(dice.below(4) == 0 ? 0 : dice.whole(30));
    table.memory_bytes.push_back(0);
  }
  table.edges = random_edges(dice, ops);
  table.is_chain = false;
  table.input_bytes = dice.whole(40);
  table.result_bytes = dice.whole(10);
  if (dice.below(3) == 0) table.keep_on_source = dice.below(ops);
  return table;
}

// Cheap and dear ones, some of which lose accuracy.
void add_codecs(Dice& dice, Table& table) {
  table.accuracy = 0.9;
  for (std::uint32_t count = 1 + dice.below(3); count > 0; --count) {
    table.codecs.push_back({.name = "c" + std::to_string(count),
                            .ratio = 0.1 + 0.1 * dice.below(9),
                            .encode_ms_per_mb = {},
                            .decode_ms_per_mb = {},
                            .accuracy_loss = 0.01 * dice.below(4)});
    for (std::size_t device = 0; device < table.devices.size(); ++device) {
      table.codecs.back().encode_ms_per_mb.push_back(1e4 * dice.whole(8));
      table.codecs.back().decode_ms_per_mb.push_back(1e4 * dice.whole(8));
    }
  }
}

double value_of(const Table& table, Objective objective, std::string_view planner) {
  const auto plan = plan_graph(table, {.objective = objective}, planner, {});
  EXPECT_TRUE(plan) << plan.error().message;
  return plan ? plan->value.total.of(objective) : std::nan("");
}

TEST(GraphWalks, EveryObjectiveIsTheBestOfAllPlacementsOnAllRoutes) {
  Dice dice(1);
  int split = 0;
  for (int round = 0; round < rounds(3000); ++round) {
    const Table table = random_table(dice, 6);
    for (const Objective objective : {Objective::kLatency, Objective::kEnergy, Objective::kPeriod, Objective::kUpload}) {
      const auto plan = plan_graph(table, {.objective = objective}, "auto", {});
      ASSERT_TRUE(plan) << plan.error().message;
      const auto best = exhaustive_graph(table, {.objective = objective}, {});
      ASSERT_TRUE(best) << best.error().message;
      const double least = best->value.total.of(objective);
      ASSERT_NEAR(plan->value.total.of(objective), least, 1e-9 * (1 + least)) << "round " << round << " " << to_string(objective);
      split += plan->walk.route.size() > 1;
      EXPECT_EQ(plan->bound.has_value(), objective == Objective::kPeriod);
      if (plan->bound) {
        EXPECT_NEAR(*plan->bound, least, 1e-9 * (1 + least));
      }
      EXPECT_EQ(plan->note, "");
    }
  }
  EXPECT_GT(split, rounds(1000)) << "most placements were trivial";
}

// Every choice of codecs there is, by counting through all numbers whose digits they are. The result is never coded.
void add_codings(const Table& table, TableWalk walk, std::vector<WalkValue>& values) {
  const std::size_t hops = walk.codecs.size() / 2;
  while (true) {
    if (const auto value = walk_value(table, walk)) values.push_back(*value);
    std::size_t i = 0;
    while (i < hops && ++walk.codecs[i] > table.codecs.size()) walk.codecs[i++] = kRawCodec;
    if (i == hops) return;
  }
}

// Every placement there is of that many ops and of the exit's head behind them, by counting through all numbers whose digits are
// their positions; the judge says which are none.
void add_placements(const Table& table, std::size_t ops, std::optional<std::uint32_t> exit, std::vector<WalkValue>& values) {
  for (const GraphRoute& route : graph_routes(table, 1000).routes) {
    std::vector<std::uint32_t> position(ops + (exit ? 1 : 0), 0);
    while (true) {
      TableWalk walk = graph_walk(table, route, position);
      walk.exit = exit;
      if (exit) {
        walk.head_at = walk.at.back();
        walk.at.pop_back();
        walk.devices.pop_back();
      }
      add_codings(table, std::move(walk), values);
      std::size_t i = 0;
      while (i < position.size() && ++position[i] == route.devices.size()) position[i++] = 0;
      if (i == position.size()) break;
    }
  }
}

std::vector<WalkValue> all_placements(const Table& table) {
  std::vector<WalkValue> values;
  add_placements(table, table.op_count(), std::nullopt, values);
  return values;
}

// Limits that about half of the placements keep, one by one.
Limits random_limits(Dice& dice, Table& table, const std::vector<WalkValue>& all) {
  Limits limits;
  for (const Objective objective : {Objective::kLatency, Objective::kEnergy, Objective::kPeriod, Objective::kUpload})
    if (dice.below(2) == 0) {
      const double value = all[dice.below(static_cast<std::uint32_t>(all.size()))].total.of(objective);
      limits.by[static_cast<std::size_t>(objective)] = dice.below(6) == 0 ? value / 2 : value;
    }
  limits.memory = dice.below(3) == 0;
  for (auto& memory : table.device_memory_bytes)
    if (limits.memory && dice.below(2) == 0) memory = dice.whole(8);
  return limits;
}

bool keeps_all(const Table& table, const Limits& limits, const WalkValue& value) {
  for (const Objective objective : kObjectives)
    if (limits.of(objective) && !keeps(objective, value.total.of(objective), *limits.of(objective))) return false;
  for (std::size_t device = 0; limits.memory && device < table.devices.size(); ++device)
    if (table.device_memory_bytes[device] && value.memory_bytes[device] > *table.device_memory_bytes[device]) return false;
  return true;
}

// The least of the question's objective among these; accuracy with the sign turned. Nothing: none answers the question.
std::optional<double> least_of(const Table& table, const Question& question, const std::vector<WalkValue>& all) {
  const double sign = question.objective == Objective::kAccuracy ? -1 : 1;
  std::optional<double> least;
  for (const WalkValue& value : all)
    if (keeps_all(table, question.limits, value) && (question.may_lose_accuracy() || value.total.accuracy >= table.accuracy))
      least = std::min(least.value_or(1e300), sign * value.total.of(question.objective));
  return least;
}

TEST(GraphWalks, LimitsAreKeptByTheBestPlacementThatKeepsThem) {
  Dice dice(6);
  int possible = 0, impossible = 0, moved = 0;
  for (int round = 0; round < rounds(3000); ++round) {
    Table table = random_table(dice, 5);
    for (double& bytes : table.memory_bytes) bytes = dice.whole(4);
    const std::vector<WalkValue> all = all_placements(table);
    Question question{.limits = random_limits(dice, table, all)};
    for (const Objective objective : kObjectives) {
      question.objective = objective;
      std::optional<double> least;
      for (const WalkValue& value : all)
        if (keeps_all(table, question.limits, value)) least = std::min(least.value_or(1e300), value.total.of(objective));
      const auto plan = plan_graph(table, question, "auto", {});
      ASSERT_EQ(plan.has_value(), least.has_value()) << "round " << round << " " << to_string(objective);
      if (!plan) {
        EXPECT_EQ(plan.error().code, ErrorCode::kInfeasible);
        ++impossible;
        continue;
      }
      ++possible;
      EXPECT_NEAR(plan->value.total.of(objective), *least, 1e-9 * (1 + *least))
          << "round " << round << " " << to_string(objective);
      EXPECT_TRUE(keeps_all(table, question.limits, plan->value));
      moved += plan->planner == "exhaustive";
    }
  }
  EXPECT_GT(possible, rounds(3000));
  EXPECT_GT(impossible, rounds(300));
  EXPECT_GT(moved, rounds(300)) << "most limits changed nothing";
}

TEST(GraphWalks, OfPlansThatSendEquallyLittleTheQuickestIsTaken) {
  Dice dice(7);
  for (int round = 0; round < rounds(500); ++round) {
    Table table = random_table(dice, 5);
    for (TableLink& link : table.links) link.metered = false;
    const auto least = plan_graph(table, {.objective = Objective::kUpload}, "auto", {});
    const auto quickest = plan_graph(table, {}, "auto", {});
    ASSERT_TRUE(least && quickest);
    EXPECT_NEAR(least->value.total.latency_ms, quickest->value.total.latency_ms, 1e-9 * (1 + quickest->value.total.latency_ms));
  }
}

TEST(GraphWalks, TheTradeOffHoldsWhatNothingBeats) {
  Dice dice(8);
  std::size_t points = 0;
  for (int round = 0; round < rounds(1000); ++round) {
    Table table = random_table(dice, 5);
    const std::vector<WalkValue> all = all_placements(table);
    Question question{.pareto = {Objective::kLatency, dice.below(2) == 0 ? Objective::kPeriod : Objective::kUpload},
                      .limits = {}};
    if (dice.below(2) == 0) question.pareto.push_back(Objective::kEnergy);
    if (dice.below(2) == 0) question.limits = random_limits(dice, table, all);
    std::vector<std::vector<double>> kept;
    for (const WalkValue& value : all) {
      if (!keeps_all(table, question.limits, value)) continue;
      kept.emplace_back();
      for (const Objective objective : question.pareto) kept.back().push_back(value.total.of(objective));
    }
    const auto no_worse = [](const std::vector<double>& left, const std::vector<double>& right) {
      for (std::size_t i = 0; i < left.size(); ++i)
        if (left[i] > right[i] + 1e-9 * (1 + right[i])) return false;
      return true;
    };
    const auto front = graph_front(table, question, {});
    ASSERT_EQ(front.has_value(), !kept.empty()) << "round " << round;
    if (!front) continue;
    std::vector<std::vector<double>> found;
    for (const WalkPlan& plan : *front) {
      EXPECT_TRUE(keeps_all(table, question.limits, plan.value));
      found.emplace_back();
      for (const Objective objective : question.pareto) found.back().push_back(plan.value.total.of(objective));
    }
    for (const auto& one : kept)
      EXPECT_TRUE(std::any_of(found.begin(), found.end(), [&](const auto& other) { return no_worse(other, one); }));
    for (std::size_t i = 0; i < found.size(); ++i)
      for (std::size_t j = 0; j < found.size(); ++j) EXPECT_FALSE(i != j && no_worse(found[i], found[j])) << "round " << round;
    points += found.size();
  }
  EXPECT_GT(points, static_cast<std::size_t>(rounds(1200))) << "nearly all trade-offs were one plan";
}

// Exits --------------------------------------------------------------------------------------------------------------------

void add_exits(Dice& dice, Table& table) {
  table.accuracy = 0.9;
  for (std::uint32_t count = 1 + dice.below(3); count > 0; --count) {
    table.exits.push_back({.after_op = dice.below(table.op_count()),
                           .runtime_ms = {},
                           .accuracy = 0.6 + 0.1 * dice.below(4),
                           .result_bytes = dice.whole(10)});
    for (std::size_t device = 0; device < table.devices.size(); ++device) table.exits.back().runtime_ms.push_back(dice.whole(6));
  }
}

// Every placement of every way to leave: of the ops that an exit needs, found from the last edge to the first.
std::vector<WalkValue> all_ways(const Table& table) {
  std::vector<WalkValue> values = all_placements(table);
  for (std::uint32_t exit = 0; exit < table.exits.size(); ++exit) {
    std::vector<bool> runs(table.op_count(), false);
    runs[table.exits[exit].after_op] = true;
    for (std::uint32_t to = table.op_count(); to-- > 0;)
      for (const auto& [before, after] : table.edges)
        if (after == to && runs[to]) runs[before] = true;
    add_placements(table, static_cast<std::size_t>(std::count(runs.begin(), runs.end(), true)), exit, values);
  }
  return values;
}

TEST(GraphWalks, LeavesByTheBestExitThatTheQuestionAllows) {
  Dice dice(9);
  int early = 0, late = 0, impossible = 0;
  for (int round = 0; round < rounds(1500); ++round) {
    Table table = random_table(dice, 4);
    add_exits(dice, table);
    if (dice.below(3) == 0) add_codecs(dice, table);
    const std::vector<WalkValue> all = all_ways(table);
    Question question;
    const std::uint32_t how = dice.below(4);
    if (how == 1) question.limits = random_limits(dice, table, all);
    if (how >= 2) question.limits.by[static_cast<std::size_t>(Objective::kAccuracy)] = 0.6 + 0.1 * dice.below(4);
    // Energy cannot be asked for where nobody's is counted.
    const bool has_power =
        std::any_of(table.power.begin(), table.power.end(), [](const auto& power) { return power.has_value(); });
    if (!has_power) question.limits.by[static_cast<std::size_t>(Objective::kEnergy)].reset();
    for (const Objective objective : kObjectives) {
      question.objective = objective;
      if (objective == Objective::kEnergy && !has_power) continue;
      const double sign = objective == Objective::kAccuracy ? -1 : 1;
      const std::optional<double> least = least_of(table, question, all);
      for (const char* planner : {"auto", "exhaustive"}) {
        const auto plan = plan_walk(table, question, planner, {});
        ASSERT_EQ(plan.has_value(), least.has_value())
            << "round " << round << " " << to_string(objective) << (plan ? "" : plan.error().message);
        if (!plan) {
          EXPECT_EQ(plan.error().code, ErrorCode::kInfeasible);
          ++impossible;
          continue;
        }
        ASSERT_NEAR(sign * plan->value.total.of(objective), *least, 1e-9 * (1 + std::abs(*least)))
            << "round " << round << " " << to_string(objective) << " " << planner;
        EXPECT_TRUE(keeps_all(table, question.limits, plan->value));
        if (plan->bound) {
          EXPECT_LE(*plan->bound, *least * (1 + 1e-9));
        }
        ++(plan->walk.exit ? early : late);
      }
    }
  }
  EXPECT_GT(early, rounds(2000));
  EXPECT_GT(late, rounds(2000));
  EXPECT_GT(impossible, rounds(100));
}

TEST(GraphWalks, TheTradeOffWithAccuracyHoldsEveryWayOut) {
  Dice dice(10);
  int early = 0;
  for (int round = 0; round < rounds(500); ++round) {
    Table table = random_table(dice, 4);
    add_exits(dice, table);
    if (dice.below(2) == 0) add_codecs(dice, table);
    const Question question{.pareto = {Objective::kLatency, Objective::kAccuracy}, .limits = {}};
    const auto front = walk_front(table, question, "auto", {});
    ASSERT_TRUE(front) << front.error().message;
    // For each accuracy that is reached, the least latency at which something is as accurate.
    for (const WalkValue& value : all_ways(table))
      EXPECT_TRUE(std::any_of(front->begin(), front->end(),
                              [&](const WalkPlan& plan) {
                                return plan.value.total.accuracy >= value.total.accuracy &&
                                       plan.value.total.latency_ms <= value.total.latency_ms * (1 + 1e-9);
                              }))
          << "round " << round;
    for (std::size_t i = 1; i < front->size(); ++i) {
      EXPECT_GT((*front)[i].value.total.latency_ms, (*front)[i - 1].value.total.latency_ms);
      EXPECT_GT((*front)[i].value.total.accuracy, (*front)[i - 1].value.total.accuracy);
    }
    early += front->front().walk.exit.has_value();
  }
  EXPECT_GT(early, rounds(200));
}

// Codecs -------------------------------------------------------------------------------------------------------------------

TEST(GraphWalks, WritesEachHopInTheCodecThatIsBestWithinTheAccuracyAskedFor) {
  Dice dice(11);
  int coded = 0, lossy = 0, impossible = 0;
  for (int round = 0; round < rounds(1200); ++round) {
    Table table = random_table(dice, 4);
    // So that something leaves the source.
    for (std::uint32_t op = 0; op < table.op_count(); ++op) table.runtime_ms[op * table.devices.size() + table.source] *= 5;
    for (auto& power : table.power) power = TablePower{.compute_w = 1 + dice.whole(4), .transmit_w = dice.whole(3)};
    add_codecs(dice, table);
    const std::vector<WalkValue> all = all_placements(table);
    for (const Objective objective : kObjectives) {
      Question question{.objective = objective, .limits = {}};
      // Nothing, an accuracy, or the most of one sum.
      const std::uint32_t how = dice.below(3);
      if (how == 1) question.limits.by[static_cast<std::size_t>(Objective::kAccuracy)] = 0.9 - 0.01 * dice.below(8);
      if (how == 2) {
        const Objective limited = std::array{Objective::kLatency, Objective::kEnergy, Objective::kUpload}[dice.below(3)];
        question.limits.by[static_cast<std::size_t>(limited)] =
            all[dice.below(static_cast<std::uint32_t>(all.size()))].total.of(limited) / (1 + dice.below(2));
      }
      const double sign = objective == Objective::kAccuracy ? -1 : 1;
      const std::optional<double> least = least_of(table, question, all);
      for (const char* planner : {"auto", "exhaustive"}) {
        const auto plan = plan_graph(table, question, planner, {});
        ASSERT_EQ(plan.has_value(), least.has_value()) << "round " << round << " " << to_string(objective) << " " << planner;
        if (!plan) {
          ++impossible;
          continue;
        }
        ASSERT_NEAR(sign * plan->value.total.of(objective), *least, 1e-9 * (1 + std::abs(*least)))
            << "round " << round << " " << to_string(objective) << " " << planner;
        EXPECT_TRUE(keeps_limits(table, question, *plan));
        EXPECT_EQ(plan->note, "");
        if (plan->bound) {
          EXPECT_NEAR(*plan->bound, *least, 1e-9 * (1 + *least));
        }
        coded += std::any_of(plan->walk.codecs.begin(), plan->walk.codecs.end(), [](auto codec) { return codec != kRawCodec; });
        lossy += plan->value.total.accuracy < table.accuracy;
      }
    }
  }
  EXPECT_GT(coded, rounds(2500));
  EXPECT_GT(lossy, rounds(700));
  EXPECT_GT(impossible, rounds(300));
}

TEST(GraphWalks, SaysSoWhereChoicesOfCodecsAreTooMany) {
  Table table;
  table.version = 2;
  constexpr std::uint32_t kDevices = 7;
  for (std::uint32_t d = 0; d < kDevices; ++d) {
    table.devices.push_back("d" + std::to_string(d));
    if (d > 0) table.links.push_back({.bytes_per_s = 1000.0 + d, .from = d - 1, .to = d, .back_bytes_per_s = 1000});
  }
  table.device_memory_bytes.assign(kDevices, std::nullopt);
  table.power.assign(kDevices, std::nullopt);
  for (std::uint32_t op = 0; op < 3; ++op) {
    table.op_names.push_back("o" + std::to_string(op));
    table.order.push_back(op);
    // Only the last device is quick.
    for (std::uint32_t d = 0; d < kDevices; ++d) table.runtime_ms.push_back(d + 1 == kDevices ? 1 : 1e6);
  }
  table.output_bytes = table.memory_bytes = {0, 0, 0};
  table.edges = {{0, 2}, {1, 2}};
  table.is_chain = false;
  table.input_bytes = 1000;
  for (std::uint32_t i = 1; i <= 20; ++i)
    table.codecs.push_back({.name = "c" + std::to_string(i),
                            .ratio = 1 - 0.04 * i,
                            .encode_ms_per_mb = std::vector<double>(kDevices, 0),
                            .decode_ms_per_mb = std::vector<double>(kDevices, 0),
                            .accuracy_loss = 0.001 * i});
  Question question;
  question.limits.by[static_cast<std::size_t>(Objective::kAccuracy)] = 1 - 0.001 * 30;
  const auto plan = plan_graph(table, question, "auto", {});
  ASSERT_TRUE(plan) << plan.error().message;
  EXPECT_NE(plan->note.find("codecs"), std::string::npos) << plan->note;
  EXPECT_EQ(plan->value.total.accuracy, 1);
  EXPECT_EQ(plan->walk.devices, std::vector<std::uint32_t>(3, kDevices - 1));
}

TEST(GraphWalks, EverythingOnOneDeviceHasItsInputInTheBestCodecs) {
  Dice dice(12);
  int coded = 0;
  for (int round = 0; round < rounds(1000); ++round) {
    Table table = random_table(dice, 4);
    table.keep_on_source = 0;
    add_codecs(dice, table);
    for (const Objective objective : {Objective::kLatency, Objective::kPeriod, Objective::kUpload}) {
      Question question{.objective = objective, .limits = {}};
      if (dice.below(2) == 0) question.limits.by[static_cast<std::size_t>(Objective::kAccuracy)] = 0.9 - 0.01 * dice.below(8);
      std::vector<double> least(table.devices.size(), 1e300);
      for (const GraphRoute& route : graph_routes(table, 1000).routes)
        for (std::uint32_t j = 0; j < route.devices.size(); ++j) {
          std::vector<WalkValue> values;
          add_codings(table, graph_walk(table, route, std::vector<std::uint32_t>(table.op_count(), j)), values);
          for (const WalkValue& value : values)
            if (value.total.accuracy >= question.limits.of(Objective::kAccuracy).value_or(table.accuracy) - 1e-9)
              least[route.devices[j]] = std::min(least[route.devices[j]], value.total.of(objective));
        }
      const auto natives = graph_candidates(table, question, {});
      ASSERT_TRUE(natives) << natives.error().message;
      ASSERT_EQ(natives->size(), table.devices.size());
      for (const WalkCandidate& native : *natives) {
        ASSERT_NEAR(native.plan.value.total.of(objective), least[native.index], 1e-9 * (1 + least[native.index]))
            << "round " << round << " " << to_string(objective) << " on " << native.index;
        coded += native.plan.walk.codecs.size() > 0 && native.plan.walk.codecs[0] != kRawCodec;
      }
    }
  }
  EXPECT_GT(coded, rounds(1500));
}

// A faster link or device never hurts; all times together scale the answer.
TEST(GraphWalks, FollowsItsScales) {
  Dice dice(2);
  for (int round = 0; round < rounds(200); ++round) {
    const Table table = random_table(dice, 9);
    for (const Objective objective : {Objective::kLatency, Objective::kPeriod}) {
      const double value = value_of(table, objective, "auto");
      Table faster = table;
      if (!faster.links.empty()) faster.links[dice.below(static_cast<std::uint32_t>(faster.links.size()))].bytes_per_s *= 3;
      for (std::uint32_t i = 0; i < faster.op_count(); ++i) faster.runtime_ms[std::size_t{i} * faster.devices.size()] *= 0.5;
      EXPECT_LE(value_of(faster, objective, "auto"), value * (1 + 1e-9));
      Table twice = table;
      for (double& time : twice.runtime_ms) time *= 2;
      for (TableLink& link : twice.links) {
        link.bytes_per_s /= 2;
        link.back_bytes_per_s /= 2;
        link.rtt_ms *= 2;
      }
      EXPECT_NEAR(value_of(twice, objective, "auto"), 2 * value, 1e-9 * (1 + value));
    }
  }
}

// A row of ops with extra edges over it is a graph, and worth what the chain is when these carry nothing new.
TEST(GraphWalks, AChainInDisguiseIsWorthWhatItIs) {
  Dice dice(3);
  for (int round = 0; round < rounds(200); ++round) {
    Table table = random_table(dice, 8);
    table.keep_on_source = 0;
    table.edges.clear();
    for (std::uint32_t i = 1; i < table.op_count(); ++i) table.edges.emplace_back(i - 1, i);
    table.is_chain = true;
    const auto chain = plan_walk(table, {.objective = Objective::kPeriod}, "auto", {});
    ASSERT_TRUE(chain) << chain.error().message;
    table.is_chain = false;
    const auto graph = plan_walk(table, {.objective = Objective::kPeriod}, "auto", {});
    ASSERT_TRUE(graph) << graph.error().message;
    // The chain's walks may also come back, which seldom helps.
    EXPECT_LE(chain->value.total.period_ms, graph->value.total.period_ms * (1 + 1e-9));
    const auto judged = walk_value(table, graph->walk);
    ASSERT_TRUE(judged);
    EXPECT_EQ(*judged, graph->value);
  }
}

}  // namespace
}  // namespace tideline::graph_walks
