// Goal: where requests may leave a model early, planners find the placement with the least cost of a request on average, and keep
// a deadline for those that leave nowhere. Method: random profiles with exits on random chains of nodes. The referee follows one
// request for each way to leave, step by step from the profiles' own numbers, and tries every placement; it shares nothing with
// the planners nor the cost model. Numbers are binary fractions.
#include <algorithm>
#include <array>
#include <optional>
#include <random>
#include <string_view>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "core/base/rounds_fixture.h"
#include "planning/planner/planner.h"
#include "planning/profile/gates.h"

#include "exits_instance.h"

namespace tideline::gated {
namespace {

constexpr double kOverhead = 0.25;  // of a hop, as ExitsInstance has it
constexpr auto kLatencyAt = static_cast<std::size_t>(Objective::kLatency);

// The numbers of an exit: where it is asked, by which share it is left.
struct Gate {
  std::size_t exit = 0;
  std::uint32_t after = 0;
  double share = 0;
};

class Follower {
 public:
  Follower(const ExitsInstance& instance, std::vector<Gate> gates) : instance_(instance), gates_(std::move(gates)) {}

  // Of a request that leaves at the gate of that number, or nowhere.
  double follow(const std::vector<std::uint32_t>& nodes, std::optional<std::size_t> leaves) {
    ms_ = upload_ = 0;
    at_ = 0;
    const Profile& any = instance_.profiles[0];
    bool begins = true;
    for (std::uint32_t block = 0; block < nodes.size(); ++block) {
      begins = begins || at_ != nodes[block];
      go(nodes[block], any.cuts[block].bytes);
      if (block == 0 && asks(0, leaves)) return ms_;
      const Profile& profile = instance_.profiles[at_];
      if (begins) compute(profile.segment_overhead + profile.cuts[block].start);
      compute(profile.blocks[block].time);
      begins = block + 1 == nodes.size() || nodes[block + 1] != at_ || is_gate(block + 1);
      if (begins) compute(profile.cuts[block + 1].end);
      if (asks(block + 1, leaves)) return ms_;
    }
    go(0, any.cuts.back().bytes);
    return ms_;
  }

  struct Cost {
    double latency = 0;
    double upload = 0;
    double longest = 0;
  };
  Cost mean(const std::vector<std::uint32_t>& nodes) {
    Cost cost;
    double left = 0;
    for (std::size_t gate = 0; gate < gates_.size(); ++gate) {
      cost.latency += gates_[gate].share * follow(nodes, gate);
      cost.upload += gates_[gate].share * upload_;
      left += gates_[gate].share;
    }
    cost.longest = follow(nodes, std::nullopt);
    cost.latency += (1 - left) * cost.longest;
    cost.upload += (1 - left) * upload_;
    return cost;
  }

 private:
  bool is_gate(std::uint32_t cut) const {
    return std::any_of(gates_.begin(), gates_.end(), [&](const Gate& gate) { return gate.after == cut; });
  }
  void compute(Millis time) { ms_ += instance_.cluster.nodes[at_].slowdown * time.count(); }

  // One link after the other, along the chain.
  void go(std::uint32_t to, Bytes bytes) {
    while (at_ != to) {
      const bool is_up = to > at_;
      const Link& link = instance_.cluster.links[is_up ? at_ : at_ - 1];
      ms_ += (link.rtt.count() + kOverhead) / 2 +
             1e3 * static_cast<double>(bytes) / (is_up ? link.bytes_per_s : link.back_bytes_per_s);
      if (link.metered) upload_ += static_cast<double>(bytes);
      at_ += is_up ? 1 : -1;
    }
  }

  // The heads there. True when the request is at home with the answer of one.
  bool asks(std::uint32_t cut, std::optional<std::size_t> leaves) {
    for (std::size_t i = 0; i < gates_.size(); ++i) {
      if (gates_[i].after != cut) continue;
      const Profile& profile = instance_.profiles[at_];
      const ExitProfile& exit = profile.exits[gates_[i].exit];
      compute(profile.segment_overhead);
      if (exit.blocks.empty()) compute(profile.cuts[cut].start + profile.blocks[cut].time + exit.cuts[0].end);
      if (!exit.blocks.empty()) compute(exit.cuts[0].start + exit.cuts.back().end);
      for (const BlockProfile& block : exit.blocks) compute(block.time);
      if (leaves != i) continue;
      go(0, exit.cuts.back().bytes);
      return true;
    }
    return false;
  }

  const ExitsInstance& instance_;
  const std::vector<Gate> gates_;
  double ms_ = 0;
  double upload_ = 0;
  std::uint32_t at_ = 0;
};

// Each exit of the instance as a gate, with shares that leave something over. `scale`: of the shares.
std::vector<Gate> gates_of(ExitsGenerator& generator, const ExitsInstance& instance) {
  std::vector<Gate> gates;
  double rest = 1;
  for (std::size_t i = 0; i < instance.profiles[0].exits.size(); ++i) {
    const ExitProfile& exit = instance.profiles[0].exits[i];
    const double share = rest * generator.below(5) / 4.0;
    rest -= share;
    gates.push_back({.exit = i, .after = exit.after - (exit.blocks.empty() ? 1 : 0), .share = share});
  }
  std::stable_sort(gates.begin(), gates.end(), [](const Gate& a, const Gate& b) { return a.after < b.after; });
  return gates;
}

void put(const std::vector<Gate>& gates, ExitsInstance& instance) {
  for (Profile& profile : instance.profiles) {
    profile.gates.clear();
    for (const Gate& gate : gates) ASSERT_TRUE(add_gate(profile, {.exit = profile.exits[gate.exit].output, .share = gate.share}));
  }
}

template <class Each>
void each_placement(const ExitsInstance& instance, const Each& each) {
  const auto count = static_cast<std::uint32_t>(instance.profiles.size());
  std::vector<std::uint32_t> nodes(instance.profiles[0].blocks.size(), 0);
  for (std::size_t i = 0; i < nodes.size();) {
    each(nodes);
    for (i = 0; i < nodes.size() && ++nodes[i] == count; ++i) nodes[i] = 0;
  }
}

double slack(double value) { return 1e-9 * (1 + std::abs(value)); }

TEST(GatedPlans, AreTheBestOnAverageWithinTheDeadline) {
  ExitsGenerator generator{std::mt19937_64(41)};
  int splits = 0;
  int moved = 0;
  int infeasible = 0;
  for (int round = 0; round < rounds(600); ++round) {
    SCOPED_TRACE(fmt::format("round {}", round));
    ExitsInstance instance = generator.instance(1 + generator.below(3), false, generator.below(3) > 0, 0);
    const std::vector<Gate> gates = gates_of(generator, instance);
    const auto before = run_planner(instance.request({}), "auto");
    put(gates, instance);
    Follower follower(instance, gates);
    Question question{.objective = round % 4 == 3 ? Objective::kUpload : Objective::kLatency};
    if (round % 2 == 1)
      question.limits.by[kLatencyAt] =
          follower.mean(std::vector<std::uint32_t>(instance.profiles[0].blocks.size(), 0)).longest * (generator.below(4) + 1) / 4;
    std::optional<double> best;
    each_placement(instance, [&](const std::vector<std::uint32_t>& nodes) {
      const Follower::Cost cost = follower.mean(nodes);
      if (question.limits.any() && cost.longest > *question.limits.of(Objective::kLatency) + slack(cost.longest)) return;
      const double value = question.objective == Objective::kUpload ? cost.upload : cost.latency;
      best = std::min(best.value_or(value), value);
    });
    for (const char* planner : {"auto", "exhaustive", "route"}) {
      if (round % 2 == 1 && std::string_view(planner) == "route") continue;  // for latency alone
      const auto plan = run_planner(instance.request(question), planner);
      ASSERT_EQ(plan.has_value(), best.has_value()) << planner << ": " << (plan ? "" : plan.error().message);
      if (!plan) {
        ASSERT_EQ(plan.error().code, ErrorCode::kInfeasible) << planner << ": " << plan.error().message;
        ++infeasible;
        continue;
      }
      ASSERT_NEAR(plan->values.of(question.objective), *best, slack(*best)) << planner;
      std::vector<std::uint32_t> nodes;
      for (const PlanSegment& segment : plan->plan.segments)
        nodes.resize(segment.last_block + 1, static_cast<std::uint32_t>(std::stoul(segment.node.substr(1))));
      const Follower::Cost cost = follower.mean(nodes);
      ASSERT_NEAR(plan->values.latency_ms, cost.latency, slack(cost.latency));
      ASSERT_NEAR(*plan->values.longest_ms, cost.longest, slack(cost.longest));
      ASSERT_NEAR(plan->values.upload_bytes, cost.upload, slack(cost.upload));
      splits += plan->plan.segments.size() > 1;
      moved += plan->plan.segments != before->plan.segments;
    }
  }
  EXPECT_GT(splits, rounds(150));
  EXPECT_GT(moved, rounds(150));
  EXPECT_GT(infeasible, rounds(20));
}

// On trees and rings, with memory limits, codecs and other questions, against every placement as the cost model judges it.
TEST(GatedPlans, AreTheBestOnAnySite) {
  ExitsGenerator generator{std::mt19937_64(42)};
  int compared = 0;
  for (int round = 0; round < rounds(600); ++round) {
    SCOPED_TRACE(fmt::format("round {}", round));
    ExitsInstance instance =
        generator.instance(2 + generator.below(3), round % 3 == 0, generator.below(3) > 0, generator.below(3));
    if (round % 5 == 0) generator.add_codecs(instance);
    put(gates_of(generator, instance), instance);
    for (Profile& profile : instance.profiles) profile.exits.clear();
    constexpr std::array kAsked{Objective::kLatency, Objective::kEnergy, Objective::kUpload, Objective::kPeriod};
    Question question{.objective = kAsked[generator.below(4)]};
    if (generator.below(2) == 0) question.tolerance = generator.below(4) / 64.0;
    const auto free = run_planner(instance.request(question), "exhaustive");
    if (free && generator.below(2) == 0)
      question.limits.by[generator.below(4)] = free->values.of(kAsked[generator.below(4)]) * (4 + generator.below(8)) / 8;
    const auto referee = run_planner(instance.request(question), "exhaustive");
    if (referee ? !referee->stats.note.empty() : referee.error().code != ErrorCode::kInfeasible) continue;
    const auto plan = run_planner(instance.request(question), "auto");
    ASSERT_EQ(plan.has_value(), referee.has_value()) << (plan ? "" : plan.error().message);
    if (!plan) continue;
    ++compared;
    const double best = referee->values.of(question.objective);
    ASSERT_NEAR(plan->values.of(question.objective), best, slack(best));
    const auto split = plan_best_split(instance.request({}));
    if (split) {
      ASSERT_GT(split->plan.segments.size(), 1u);
    }
  }
  EXPECT_GT(compared, rounds(250));
}

// Whoever leaves skips work, so the more leave, the better; nobody leaving is the model with heads in its way; everybody leaving
// is the model up to there.
TEST(GatedPlans, FollowTheShare) {
  ExitsGenerator generator{std::mt19937_64(43)};
  for (int round = 0; round < rounds(300); ++round) {
    SCOPED_TRACE(fmt::format("round {}", round));
    ExitsInstance instance = generator.instance(1 + generator.below(4), false, false, generator.below(3));
    const std::size_t exit = generator.below(static_cast<std::uint32_t>(instance.profiles[0].exits.size()));
    // An early answer is no larger than what would travel in its place.
    for (Profile& profile : instance.profiles) {
      for (CutProfile& cut : profile.cuts) cut.bytes += 4;
      profile.exits = {profile.exits[exit]};
      for (CutProfile& cut : profile.exits[0].cuts) cut.bytes += 4;
      profile.exits[0].cuts.back().bytes = 1;
    }
    const ExitsInstance plain = instance;
    std::optional<Plan> plan;
    double before = 0;
    for (const double share : {0.0, 0.25, 0.5, 1.0}) {
      for (Profile& profile : instance.profiles) {
        profile.gates.clear();
        ASSERT_TRUE(add_gate(profile, {.exit = profile.exits[0].output, .share = share}));
      }
      const auto best = run_planner(instance.request({}), "auto");
      ASSERT_TRUE(best) << best.error().message;
      if (!plan) plan = best->plan;
      const auto same = estimate(instance.request({}).cost, *plan);
      ASSERT_TRUE(same);
      if (share > 0) {
        ASSERT_LE(same->latency.count(), before + slack(before));
      }
      before = same->latency.count();
      const std::uint32_t at = instance.profiles[0].gates[0].block();
      if (share == 0) {
        ExitsInstance with_head = plain;
        for (Profile& profile : with_head.profiles) {
          profile.blocks[at].time += instance.profiles[std::size_t(&profile - with_head.profiles.data())].gates[0].head;
        }
        const auto today = run_planner(with_head.request({}), "auto");
        ASSERT_NEAR(best->values.latency_ms, today->values.latency_ms, slack(before));
        ASSERT_NEAR(best->values.latency_ms, *best->values.longest_ms, slack(before));
      }
      if (share == 1) {
        Question to_exit{.objective = Objective::kLatency};
        ExitsInstance alone = plain.at(1);
        const auto early = run_planner(alone.request(to_exit), "auto");
        ASSERT_TRUE(early);
        // The head of a gate runs where the trunk before it does; that of a plan for the exit may run elsewhere.
        ASSERT_GE(best->values.latency_ms, early->values.latency_ms - slack(before));
        const bool is_together = early->plan.segments.back().first_block <= at;
        if (is_together) {
          ASSERT_NEAR(best->values.latency_ms, early->values.latency_ms, slack(before));
        }
      }
    }
  }
}

}  // namespace
}  // namespace tideline::gated
