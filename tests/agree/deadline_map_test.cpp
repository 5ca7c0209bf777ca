// Goal: whatever the links carry, a deadline's map has the best exit and the best partition. Method: random profiles on random
// clusters; at random bandwidths the referee tries every placement of every exit, and what the map chooses there must be as
// accurate and as fast. The ranges that it names are planned on both sides.
#include <algorithm>
#include <cmath>
#include <optional>
#include <random>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "core/base/rounds_fixture.h"
#include "planning/planner/deadline_map.h"

#include "exits_instance.h"

namespace tideline::deadlines {
namespace {

double slack(double value) { return 1e-9 * (1 + std::abs(value)); }

ExitsInstance with_links(ExitsInstance instance, const std::vector<double>& factors) {
  for (std::size_t i = 0; i < factors.size(); ++i) {
    instance.cluster.links[i].bytes_per_s *= factors[i];
    instance.cluster.links[i].back_bytes_per_s *= factors[i];
  }
  return instance;
}

struct Best {
  double accuracy = 0;
  double latency_ms = 0;
};
// Edgent's rule by trying everything; `in_time`: nothing where every exit is late.
struct Referee {
  std::optional<Best> in_time;
  std::optional<double> fastest;
};
std::optional<Referee> referee(const ExitsInstance& instance, double deadline) {
  Referee referee;
  for (std::size_t ending = 0; ending < instance.endings(); ++ending) {
    const auto plan = run_planner(instance.at(ending).request({}), "exhaustive");
    if (!plan && plan.error().code == ErrorCode::kInfeasible) continue;
    if (!plan || !plan->stats.note.empty()) return std::nullopt;
    const double latency = plan->values.latency_ms;
    referee.fastest = std::min(latency, referee.fastest.value_or(latency));
    if (latency > deadline + slack(deadline)) continue;
    const std::optional<Best>& known = referee.in_time;
    const double accuracy = instance.accuracy(ending);
    if (!known || accuracy > known->accuracy || (accuracy == known->accuracy && latency < known->latency_ms))
      referee.in_time = {accuracy, latency};
  }
  return referee;
}

// One link, or all links, with another bandwidth.
std::vector<double> some_factors(ExitsGenerator& generator, std::size_t links) {
  const double factor = std::exp2(generator.below(160) / 10.0 - 8);
  std::vector<double> factors(links, 1.0);
  if (links == 0) return factors;
  if (generator.below(2) == 0)
    factors.assign(links, factor);
  else
    factors[generator.below(static_cast<std::uint32_t>(links))] = factor;
  return factors;
}

TEST(DeadlineMap, ChoosesTheBestExitAndPartitionAtEveryBandwidth) {
  ExitsGenerator generator{std::mt19937_64(61)};
  int in_time = 0;
  int late = 0;
  int early = 0;
  for (int round = 0; round < rounds(400); ++round) {
    SCOPED_TRACE(fmt::format("round {}", round));
    const std::uint32_t nodes = 1 + generator.below(3);
    ExitsInstance instance = generator.instance(nodes, round % 4 == 0, generator.below(3) == 0, generator.below(3));
    if (nodes < 3 && generator.below(3) == 0) {
      generator.add_codecs(instance);
      // What loses something is for another question.
      for (Profile& profile : instance.profiles) {
        profile.codecs.pop_back();
        for (ExitProfile& exit : profile.exits) exit.codecs.pop_back();
      }
    }
    const double deadline = 4.0 + generator.below(60);
    const auto map = make_deadline_map(instance.request({}), deadline);
    if (!map) {
      ASSERT_TRUE(map.error().code == ErrorCode::kInfeasible || map.error().code == ErrorCode::kUnsupported)
          << map.error().message;
      continue;
    }
    ASSERT_LE(map->plans.size(), kDeadlinePlansMax);
    for (int look = 0; look < 8; ++look) {
      const std::vector<double> factors = some_factors(generator, instance.cluster.links.size());
      const ExitsInstance there = with_links(instance, factors);
      const auto best = referee(there, deadline);
      if (!best) break;
      const DeadlinePlan& chosen = map->plans[map->choose(factors, deadline)];
      const double latency = chosen.latency_ms(factors);
      // The judge says the same of the plan, with links as they are.
      ASSERT_NEAR(estimate(there.request({}).cost, chosen.plan)->latency.count(), latency, slack(latency));
      early += chosen.plan.exit.has_value();
      if (best->in_time) {
        ++in_time;
        ASSERT_EQ(chosen.values.accuracy, best->in_time->accuracy);
        ASSERT_NEAR(latency, best->in_time->latency_ms, slack(latency));
      } else {
        ++late;
        ASSERT_NEAR(latency, *best->fastest, slack(latency));
      }
    }
  }
  EXPECT_GT(in_time, rounds(800));
  EXPECT_GT(late, rounds(200));
  EXPECT_GT(early, rounds(300));
}

TEST(DeadlineMap, ItsRangesMeetWhereTheChoiceChanges) {
  ExitsGenerator generator{std::mt19937_64(62)};
  int changes = 0;
  for (int round = 0; round < rounds(300); ++round) {
    SCOPED_TRACE(fmt::format("round {}", round));
    const ExitsInstance instance = generator.instance(2, false, false, 0);
    const double deadline = 4.0 + generator.below(60);
    const auto map = make_deadline_map(instance.request({}), deadline);
    ASSERT_TRUE(map) << map.error().message;
    const std::uint32_t link = 0;
    const auto ranges = map->along({&link, 1}, deadline);
    ASSERT_EQ(ranges.front().from, 0);
    ASSERT_TRUE(std::isinf(ranges.back().to));
    double accuracy = 0;
    for (std::size_t i = 0; i < ranges.size(); ++i) {
      const double at = i + 1 < ranges.size() ? ranges[i].to : 0;
      if (at > 0) {
        ASSERT_EQ(ranges[i + 1].from, at);
        ASSERT_NE(ranges[i + 1].plan, ranges[i].plan);
        ASSERT_EQ(map->choose(std::vector{at * (1 - 1e-6)}, deadline), ranges[i].plan);
        ASSERT_EQ(map->choose(std::vector{at * (1 + 1e-6)}, deadline), ranges[i + 1].plan);
        ++changes;
      }
      // More bandwidth never costs accuracy, once anything is in time.
      const DeadlinePlan& plan = map->plans[ranges[i].plan];
      const double inside = i + 1 < ranges.size() ? at * (1 - 1e-6) : 2 * std::max(1.0, ranges[i].from);
      if (plan.latency_ms(std::vector{inside}) > deadline) continue;
      ASSERT_GE(plan.values.accuracy, accuracy);
      accuracy = plan.values.accuracy;
    }
  }
  EXPECT_GT(changes, rounds(100));
}

}  // namespace
}  // namespace tideline::deadlines
