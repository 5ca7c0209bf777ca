// Goal: answers about one model stand in the right relation to each other, whatever the search behind them. Method: random sites
// whose memory binds, and random tables whose blocks are worth spreading over devices; each question is asked again of the same
// site with more of something, with a limit that excludes nothing, or in another form. No definition is shared with a planner:
// only answers are compared.
#include <algorithm>
#include <cmath>
#include <random>
#include <string>

#include <gtest/gtest.h>

#include "core/base/rounds_fixture.h"
#include "planning/planner/planner.h"
#include "planning/planner/table_walks.h"
#include "planning/planner/what_if.h"

namespace tideline::plan_relations {
namespace {

struct Dice {
  std::mt19937_64 random;
  std::uint32_t below(std::uint32_t limit) { return static_cast<std::uint32_t>(random() % limit); }
  bool once_in(std::uint32_t times) { return below(times) == 0; }
};

struct Site {
  Cluster cluster;
  std::vector<Profile> profiles;

  Result<PlanResult> plan(const Question& question, std::string_view planner = "auto") const {
    PlanRequest request{.cost = {.cluster = &cluster}, .question = question};
    for (const Profile& profile : profiles) request.cost.profiles.push_back(&profile);
    return run_planner(request, planner);
  }
};

Site random_site(Dice& dice) {
  Site site;
  const std::uint32_t nodes = 2 + dice.below(2);
  const std::uint32_t blocks = 2 + dice.below(4);
  std::vector<Bytes> weights;
  std::vector<Bytes> bytes;
  for (std::uint32_t i = 0; i < blocks; ++i) weights.push_back(50 + dice.below(200));
  for (std::uint32_t i = 0; i <= blocks; ++i) bytes.push_back(100 + dice.below(5000));
  for (std::uint32_t node = 0; node < nodes; ++node) {
    Profile profile{.model_sha256 = sha256("m"), .chain_sha256 = sha256("c")};
    for (std::uint32_t i = 0; i < blocks; ++i)
      profile.blocks.push_back({.name = "b",
                                .time = Millis{1.0 + dice.below(60)},
                                .parameter_bytes = weights[i],
                                .activation_bytes = 1 + dice.below(50)});
    for (std::uint32_t i = 0; i <= blocks; ++i) profile.cuts.push_back({.bytes = bytes[i], .start = Millis{0}, .end = Millis{0}});
    site.profiles.push_back(std::move(profile));
    Node added{.name = "n" + std::to_string(node), .slowdown = 1.0 + dice.below(3)};
    if (!dice.once_in(4)) added.memory_bytes = 150 + dice.below(500);
    site.cluster.nodes.push_back(added);
    if (node > 0)
      site.cluster.links.push_back({.from = NodeId{dice.once_in(3) ? 0 : node - 1},
                                    .to = NodeId{node},
                                    .bytes_per_s = 1e5 * (1 + dice.below(50)),
                                    .back_bytes_per_s = 1e5 * (1 + dice.below(50)),
                                    .rtt = Millis{1.0 * dice.below(8)},
                                    .metered = true});
  }
  return site;
}

bool is_no_worse(double value, double before) { return value <= before + 1e-9 * (1 + std::abs(before)); }

TEST(PlanRelations, ALimitThatExcludesNothingChangesNothing) {
  Dice dice{std::mt19937_64(12)};
  int binding = 0;
  int refused = 0;
  for (int round = 0; round < rounds(1'500); ++round) {
    SCOPED_TRACE("round " + std::to_string(round));
    const Site site = random_site(dice);
    const auto plain = site.plan({});
    Question loose;
    loose.limits.by[std::size_t(Objective::kLatency)] = 1e9;
    const auto limited = site.plan(loose);
    const auto referee = site.plan({}, "exhaustive");
    ASSERT_EQ(plain.has_value(), referee.has_value()) << (plain ? "" : plain.error().message);
    ASSERT_EQ(plain.has_value(), limited.has_value());
    if (!plain) {
      EXPECT_EQ(plain.error().code, ErrorCode::kInfeasible);
      ++refused;
      continue;
    }
    EXPECT_NEAR(plain->values.latency_ms, referee->values.latency_ms, 1e-6);
    EXPECT_NEAR(plain->values.latency_ms, limited->values.latency_ms, 1e-6);
    Site roomy = site;
    for (Node& node : roomy.cluster.nodes) node.memory_bytes = std::nullopt;
    binding += roomy.plan({})->values.latency_ms < plain->values.latency_ms - 1e-6;
  }
  EXPECT_GT(binding, rounds(200));
  EXPECT_GT(refused, rounds(20));
}

TEST(PlanRelations, MoreOfAnythingIsNeverWorse) {
  Dice dice{std::mt19937_64(13)};
  constexpr std::array kAsked{Objective::kLatency, Objective::kPeriod, Objective::kUpload};
  int better = 0;
  for (int round = 0; round < rounds(600); ++round) {
    SCOPED_TRACE("round " + std::to_string(round));
    const Site site = random_site(dice);
    Site more = site;
    Link& link = more.cluster.links[dice.below(static_cast<std::uint32_t>(more.cluster.links.size()))];
    Node& node = more.cluster.nodes[dice.below(static_cast<std::uint32_t>(more.cluster.nodes.size()))];
    switch (dice.below(5)) {
      case 0: link.bytes_per_s *= 1.5; break;
      case 1: link.back_bytes_per_s *= 3; break;
      case 2: link.rtt = Millis{0}; break;
      case 3: node.slowdown *= 0.6; break;
      default:
        if (node.memory_bytes) *node.memory_bytes += 200;
    }
    for (const Objective objective : kAsked) {
      Question question{.objective = objective};
      const auto before = site.plan(question);
      const auto after = more.plan(question);
      if (!before) continue;
      ASSERT_TRUE(after) << after.error().message;
      const double value = after->values.of(objective);
      EXPECT_TRUE(is_no_worse(value, before->values.of(objective))) << to_string(objective);
      better += value < before->values.of(objective) * (1 - 1e-9);
      // A limit at which there is an answer is one that can be asked for, and more time is never worse.
      question.objective = Objective::kLatency;
      question.limits.by[std::size_t(objective)] = before->values.of(objective);
      const auto within = site.plan(question);
      ASSERT_TRUE(within) << within.error().message;
      question.limits.by[std::size_t(objective)] = before->values.of(objective) * 1.2 + 1;
      const auto looser = site.plan(question);
      ASSERT_TRUE(looser) << looser.error().message;
      EXPECT_TRUE(is_no_worse(looser->values.latency_ms, within->values.latency_ms));
    }
  }
  EXPECT_GT(better, rounds(200));
}

// Small ops on devices that are all joined: walks that visit a device twice often have the least period.
Table random_table(Dice& dice) {
  Table table{.version = 2};
  const std::uint32_t devices = 2 + dice.below(2);
  const std::uint32_t ops = 2 + dice.below(4);
  for (std::uint32_t device = 0; device < devices; ++device) {
    table.devices.push_back("d" + std::to_string(device));
    for (std::uint32_t to = device + 1; to < devices; ++to)
      table.links.push_back({.bytes_per_s = 1e4 * (1 + dice.below(100)),
                             .rtt_ms = 1.0 * dice.below(10),
                             .from = device,
                             .to = to,
                             .back_bytes_per_s = 1e4 * (1 + dice.below(100))});
  }
  for (std::uint32_t op = 0; op < ops; ++op) {
    table.op_names.push_back("o" + std::to_string(op));
    for (std::uint32_t device = 0; device < devices; ++device) table.runtime_ms.push_back(1.0 + dice.below(80));
    table.output_bytes.push_back(10 + dice.below(2000));
    table.memory_bytes.push_back(0);
    table.order.push_back(op);
    if (op > 0) table.edges.emplace_back(op - 1, op);
  }
  table.input_bytes = 100 + dice.below(2000);
  table.result_bytes = 50;
  table.device_memory_bytes.assign(devices, std::nullopt);
  table.power.assign(devices, std::nullopt);
  return table;
}

TEST(PlanRelations, TheTradeOffHoldsTheLeastOfEachQuantity) {
  Dice dice{std::mt19937_64(14)};
  for (int round = 0; round < rounds(150); ++round) {
    SCOPED_TRACE("round " + std::to_string(round));
    const Table table = random_table(dice);
    const auto front = walk_front(table, {.pareto = {Objective::kPeriod, Objective::kLatency}}, "auto", {});
    ASSERT_TRUE(front) << front.error().message;
    for (const Objective objective : {Objective::kPeriod, Objective::kLatency}) {
      const auto best = plan_walk(table, {.objective = objective}, "auto", {});
      ASSERT_TRUE(best) << best.error().message;
      double least = 1e300;
      for (const WalkPlan& plan : *front) least = std::min(least, plan.value.total.of(objective));
      EXPECT_NEAR(least, best->value.total.of(objective), 1e-6) << to_string(objective);
      Question within;
      within.limits.by[std::size_t(Objective::kPeriod)] = best->value.total.period_ms;
      const auto found = plan_walk(table, within, "auto", {});
      ASSERT_TRUE(found) << found.error().message;
      EXPECT_TRUE(is_no_worse(found->value.total.latency_ms, best->value.total.latency_ms));
    }
  }
}

TEST(PlanRelations, WhatIsSaidToMakeAnotherPeriodWinDoes) {
  Dice dice{std::mt19937_64(15)};
  const Question question{.objective = Objective::kPeriod};
  int checked = 0;
  for (int round = 0; round < rounds(80); ++round) {
    SCOPED_TRACE("round " + std::to_string(round));
    const Table table = random_table(dice);
    const auto chosen = plan_walk(table, question, "auto", {});
    const auto list = walk_candidates(table, question, {});
    ASSERT_TRUE(chosen && list);
    const auto what_if = would_win(table, {}, question, *chosen, *list, {});
    ASSERT_TRUE(what_if) << what_if.error().message;
    for (std::size_t i = 0; i < list->size(); ++i) {
      if ((*list)[i].kind != WalkCandidate::Kind::kNative) continue;
      for (const WouldWin& change : what_if->changes[i]) {
        if (change.parameter.kind == Parameter::Kind::kLimit) continue;
        const Table changed = with_parameter(table, {}, change.parameter, change.needed * (change.at_least ? 1.00001 : 0.99999));
        const auto best = plan_walk(changed, question, "auto", {});
        ASSERT_TRUE(best);
        const auto own = candidate_like(changed, question, (*list)[i], {});
        ASSERT_TRUE(own && *own);
        EXPECT_TRUE(is_no_worse((*own)->plan.value.total.period_ms, best->value.total.period_ms)) << change.text;
        // Of two with one period the sooner one is chosen.
        EXPECT_TRUE(is_no_worse((*own)->plan.value.total.latency_ms, best->value.total.latency_ms)) << change.text;
        ++checked;
      }
    }
  }
  EXPECT_GT(checked, rounds(50));
}

// Its best plan passes d1 and d4 twice, and with both codecs there are too many such routes to search all.
constexpr std::string_view kTableWithManyRoutes = R"({
  "version": 2,
  "devices": [
    {"name": "d0"},
    {"name": "d1", "compute_w": 1, "transmit_w": 0.1, "idle_w": 1},
    {"name": "d2"},
    {"name": "d3", "memory_bytes": 200},
    {"name": "d4"}],
  "source": 0,
  "links": [
    {"from": 0, "to": 4, "bytes_per_s": 10000.0, "metered": false},
    {"from": 4, "to": 1, "bytes_per_s": 1000000.0, "back_bytes_per_s": 100000.0, "rtt_ms": 1},
    {"from": 1, "to": 2, "bytes_per_s": 10000.0, "metered": false},
    {"from": 0, "to": 3, "bytes_per_s": 100000.0, "rtt_ms": 4},
    {"from": 1, "to": 3, "bytes_per_s": 100000.0, "back_bytes_per_s": 50000.0, "rtt_ms": 1, "metered": false},
    {"from": 0, "to": 4, "bytes_per_s": 10000.0, "rtt_ms": 0, "metered": false}],
  "ops": [
    {"name": "o0", "runtime_ms": [2.5, 5, 0.5, 2.5, 0.8], "output_bytes": 100, "memory_bytes": 50},
    {"name": "o1", "runtime_ms": [20.0, 40, 4.0, 16.0, 8.0], "output_bytes": 3000, "memory_bytes": 100},
    {"name": "o3", "runtime_ms": [2.5, 5, 0.4, 2.5, 1.0], "output_bytes": 100, "memory_bytes": 200},
    {"name": "o7", "runtime_ms": [2.0, 4.0, 0.5, 2.5, 0.8], "output_bytes": 1000, "memory_bytes": 50},
    {"name": "o8", "runtime_ms": [2.0, 5, 0.5, 2.0, 1.0], "output_bytes": 0, "memory_bytes": 100}],
  "input_bytes": 10000,
  "accuracy": 0.9,
  "codecs": [
    {"name": "c0", "ratio": 0.25, "encode_ms_per_mb": [0, 1000, 1000, 0, 3000], "decode_ms_per_mb": [0, 0, 1000, 1000, 100]},
    {"name": "c1", "ratio": 0.3, "encode_ms_per_mb": [500, 500, 500, 500, 500], "decode_ms_per_mb": [500, 500, 500, 500, 500]}]
})";

TEST(PlanRelations, OneMoreCodecMakesNoPlanWorseWhenTheSearchIsCutShort) {
  const Table both = parse_table(kTableWithManyRoutes, "table").value();
  Question period{.objective = Objective::kPeriod};
  period.limits.by[std::size_t(Objective::kEnergy)] = 0.1;
  Question energy{.objective = Objective::kEnergy};
  energy.limits.by[std::size_t(Objective::kPeriod)] = 8;
  EXPECT_NE(plan_walk(both, period, "auto", {}).value().note, "");
  for (const Question& question : {period, energy}) {
    const double with_both = plan_walk(both, question, "auto", {}).value().value.total.of(question.objective);
    for (const TableCodec& codec : both.codecs) {
      Table one = both;
      one.codecs = {codec};
      const auto with_one = plan_walk(one, question, "auto", {});
      ASSERT_TRUE(with_one) << with_one.error().message;
      EXPECT_TRUE(is_no_worse(with_both, with_one->value.total.of(question.objective))) << codec.name << ": " << with_both;
    }
  }
}

}  // namespace
}  // namespace tideline::plan_relations
