// Goal: what is said to make another plan win really does, and nothing nearer would. Method: random sites and tables; each
// threshold is planned again on both sides, and a fine grid between what is now and the threshold must hold no win of that kind.
#include <algorithm>
#include <cmath>
#include <random>

#include <gtest/gtest.h>

#include "core/base/rounds_fixture.h"
#include "planning/planner/what_if.h"

namespace tideline::what_if {
namespace {

struct Dice {
  std::mt19937_64 random;
  std::uint32_t below(std::uint32_t limit) { return static_cast<std::uint32_t>(random() % limit); }
  double real(double low, double high) { return low + (high - low) * static_cast<double>(random() >> 11) * 0x1.0p-53; }
  double wide(double low, double high) { return std::exp(real(std::log(low), std::log(high))); }
};

struct Site {
  Cluster cluster;
  std::vector<Profile> profiles;
  PlanRequest request(const Cluster& changed, const Question& question) const {
    PlanRequest request{.cost = {.cluster = &changed}, .question = question};
    for (const Profile& profile : profiles) request.cost.profiles.push_back(&profile);
    return request;
  }
};

// A camera, gateways beside each other and a server, links upwards.
Site random_site(Dice& dice) {
  Site site;
  const std::uint32_t nodes = 2 + dice.below(3);
  const std::uint32_t blocks = 2 + dice.below(6);
  std::vector<Bytes> bytes;
  for (std::uint32_t i = 0; i <= blocks; ++i) bytes.push_back(static_cast<Bytes>(dice.wide(500, 500'000)));
  for (std::uint32_t j = 0; j < nodes; ++j) {
    Profile profile{.model_sha256 = sha256("m"), .chain_sha256 = sha256("c")};
    for (std::uint32_t i = 0; i < blocks; ++i)
      profile.blocks.push_back(
          {.name = "b", .time = Millis{dice.wide(0.5, 50)}, .parameter_bytes = 1000, .activation_bytes = 1000});
    for (std::uint32_t i = 0; i <= blocks; ++i)
      profile.cuts.push_back({.bytes = bytes[i], .start = Millis{i == 0 ? 0 : dice.real(0, 0.2)}, .end = Millis{0}});
    site.profiles.push_back(std::move(profile));
    Node node{.name = "n" + std::to_string(j), .slowdown = j == 0 ? dice.real(2, 12) : dice.real(1, 4)};
    if (j == 0) node.power = Power{.compute_w = 3, .transmit_w = 1.5, .receive_w = 1, .idle_w = 0.3};
    site.cluster.nodes.push_back(node);
  }
  for (std::uint32_t from = 0; from < nodes; ++from)
    for (std::uint32_t to = from + 1; to < nodes; ++to)
      if (to == from + 1 || dice.below(2) == 0)
        site.cluster.links.push_back({.from = NodeId{from},
                                      .to = NodeId{to},
                                      .bytes_per_s = dice.wide(1e5, 1e8),
                                      .back_bytes_per_s = dice.wide(1e5, 1e8),
                                      .rtt = Millis{dice.real(0, 20)}});
  return site;
}

bool is_like(const Candidate& candidate, const Plan& plan) {
  // All blocks of these models have weights, but the last ones may be too quick to count as the network.
  const auto runs_the_end = [&](const PlanSegment& segment) { return segment.last_block >= candidate.remote_block; };
  if (candidate.kind == Candidate::Kind::kCut)
    return plan.segments.front().node == "n0" && std::ranges::find_if(plan.segments, runs_the_end)->node != "n0";
  if (candidate.kind == Candidate::Kind::kSplit) return plan.segments.size() > 1;
  if (candidate.kind == Candidate::Kind::kNative)
    return plan.segments.size() == 1 && plan.segments[0].node == candidate.plan.segments[0].node;
  for (std::size_t i = 1; i < plan.route.size(); ++i) {
    const auto at = [&](const std::string& name) {
      return std::find(candidate.via.begin(), candidate.via.end(), name) - candidate.via.begin();
    };
    const auto size = static_cast<std::ptrdiff_t>(candidate.via.size());
    if (at(plan.route[i]) == size || at(plan.route[i - 1]) == size || std::abs(at(plan.route[i]) - at(plan.route[i - 1])) != 1)
      return false;
  }
  return plan.route.size() > 1;
}

TEST(WhatIf, ThresholdsOfModelsFlipAndAreTheNearest) {
  Dice dice{std::mt19937_64(71)};
  int checked = 0;
  int by_route = 0;
  int energy = 0;
  for (int round = 0; round < rounds(120); ++round) {
    const Site site = random_site(dice);
    std::vector<double> loads(site.cluster.nodes.size());
    if (dice.below(2) == 0) loads.back() = dice.real(0, 0.8);
    const Question question{.objective = dice.below(3) == 0 ? Objective::kEnergy : Objective::kLatency};
    const Cluster now = with_loads(site.cluster, loads);
    const auto chosen = run_planner(site.request(now, question), "auto");
    ASSERT_TRUE(chosen) << chosen.error().message;
    auto list = candidates(site.request(now, question));
    ASSERT_TRUE(list);
    const auto routes = route_candidates(site.request(now, question));
    ASSERT_TRUE(routes);
    list->insert(list->end(), routes->begin(), routes->end());
    const auto cuts = cut_candidates(site.request(now, question));
    const auto pairs = best_pairs(site.request(now, question));
    ASSERT_TRUE(cuts && pairs && cuts->size() == 1);
    const Candidate& cut = list->emplace_back(cuts->front());
    EXPECT_TRUE(is_like(cut, cut.plan));
    for (const Candidate& pair : *pairs)
      EXPECT_TRUE(!is_like(cut, pair.plan) || cut.values.of(question.objective) <= pair.values.of(question.objective) + 1e-6);
    const auto what_if = would_win(site.request(site.cluster, question), loads, *chosen, *list);
    ASSERT_TRUE(what_if) << what_if.error().message;
    ASSERT_TRUE(what_if->is_complete);
    ASSERT_EQ(what_if->changes.size(), list->size());
    for (std::size_t i = 0; i < list->size(); ++i) {
      const Candidate& candidate = (*list)[i];
      EXPECT_TRUE(!is_like(candidate, chosen->plan) || what_if->changes[i].empty());
      for (const WouldWin& change : what_if->changes[i]) {
        const auto wins = [&](double value) {
          const Cluster changed = with_parameter(site.cluster, loads, change.parameter, value);
          const auto plan = run_planner(site.request(changed, with_parameter(question, change.parameter, value)), "auto");
          return plan && is_like(candidate, plan->plan);
        };
        const double step = change.at_least ? 1e-5 : -1e-5;
        EXPECT_TRUE(wins(change.needed * (1 + step))) << "round " << round << ": " << change.name << " " << change.needed;
        EXPECT_FALSE(wins(change.needed * (1 - step))) << "round " << round << ": " << change.name << " " << change.needed;
        if (!change.is_exact || !change.now || *change.now <= 0) continue;
        for (int k = 1; k < 12; ++k)
          EXPECT_FALSE(wins(*change.now * std::pow(change.needed / *change.now, k / 12.0))) << change.name;
        ++checked;
        by_route += candidate.kind == Candidate::Kind::kRoute ? 1 : 0;
        energy += question.objective == Objective::kEnergy ? 1 : 0;
      }
    }
  }
  EXPECT_GT(checked, rounds(300));
  EXPECT_GT(by_route, rounds(30));
  EXPECT_GT(energy, rounds(50));
}

// What the exact search does not find is nowhere: no value on a grid over the whole range makes the candidate win.
TEST(WhatIf, WhatIsNotSaidToHelpDoesNot) {
  Dice dice{std::mt19937_64(72)};
  int silent = 0;
  for (int round = 0; round < rounds(40); ++round) {
    const Site site = random_site(dice);
    const auto chosen = run_planner(site.request(site.cluster, {}), "auto");
    ASSERT_TRUE(chosen);
    const auto list = candidates(site.request(site.cluster, {}));
    ASSERT_TRUE(list);
    const auto what_if = would_win(site.request(site.cluster, {}), {}, *chosen, *list);
    ASSERT_TRUE(what_if);
    for (std::size_t i = 0; i < list->size(); ++i) {
      if (is_like((*list)[i], chosen->plan)) continue;
      for (std::uint32_t link : {0u}) {
        const Parameter parameter{.kind = Parameter::Kind::kBandwidth, .index = link};
        const auto said = [&](bool at_least) {
          return std::any_of(what_if->changes[i].begin(), what_if->changes[i].end(), [&](const WouldWin& change) {
            return change.parameter == parameter && change.at_least == at_least;
          });
        };
        const auto uses = [&](const Estimate& estimate) {
          return std::any_of(estimate.hops.begin(), estimate.hops.end(),
                             [&](const HopEstimate& hop) { return hop.link == link; });
        };
        if (!uses((*list)[i].estimate) && !uses(chosen->estimate)) continue;
        for (const bool at_least : {false, true}) {
          if (said(at_least)) continue;
          ++silent;
          for (int k = 1; k <= 20; ++k) {
            const double factor = std::pow(999.0, (at_least ? k : -k) / 20.0);
            const Cluster changed = with_parameter(site.cluster, {}, parameter, site.cluster.links[link].bytes_per_s * factor);
            const auto plan = run_planner(site.request(changed, {}), "auto");
            ASSERT_TRUE(plan);
            EXPECT_FALSE(is_like((*list)[i], plan->plan)) << "round " << round << " factor " << factor;
          }
        }
      }
    }
  }
  EXPECT_GT(silent, rounds(30));
}

// For the most results a second the search tries the plans that it knows first. Everything on one node still wins beyond what is
// said, and not before, among all plans.
TEST(WhatIf, ThresholdsOfStreamsFlip) {
  Dice dice{std::mt19937_64(76)};
  const Question question{.objective = Objective::kPeriod};
  int checked = 0;
  for (int round = 0; round < rounds(60); ++round) {
    const Site site = random_site(dice);
    const auto chosen = run_planner(site.request(site.cluster, question), "auto");
    ASSERT_TRUE(chosen) << chosen.error().message;
    const auto list = native_candidates(site.request(site.cluster, question));
    ASSERT_TRUE(list);
    const auto what_if = would_win(site.request(site.cluster, question), {}, *chosen, *list);
    ASSERT_TRUE(what_if) << what_if.error().message;
    for (std::size_t i = 0; i < list->size(); ++i)
      for (const WouldWin& change : what_if->changes[i]) {
        if (change.parameter.kind == Parameter::Kind::kLimit) continue;
        const auto wins = [&](double value) {
          const Cluster changed = with_parameter(site.cluster, {}, change.parameter, value);
          const auto plan = run_planner(site.request(changed, question), "auto");
          return plan && is_like((*list)[i], plan->plan);
        };
        const double step = change.at_least ? 1e-5 : -1e-5;
        EXPECT_TRUE(wins(change.needed * (1 + step))) << "round " << round << ": " << change.name << " " << change.needed;
        EXPECT_FALSE(wins(change.needed * (1 - step))) << "round " << round << ": " << change.name << " " << change.needed;
        ++checked;
      }
  }
  EXPECT_GT(checked, rounds(60));
}

// A deadline rules the frugal plan out; the deadline at which it would be chosen is what it takes itself.
TEST(WhatIf, LimitsAreNamedWithTheirThreshold) {
  Dice dice{std::mt19937_64(73)};
  int relaxed = 0;
  for (int round = 0; round < rounds(60); ++round) {
    const Site site = random_site(dice);
    const auto fastest = run_planner(site.request(site.cluster, {}), "auto");
    ASSERT_TRUE(fastest);
    Question question{.objective = Objective::kEnergy};
    question.limits.by[std::size_t(Objective::kLatency)] = fastest->values.latency_ms * 1.05;
    const auto chosen = run_planner(site.request(site.cluster, question), "auto");
    ASSERT_TRUE(chosen) << chosen.error().message;
    const auto list = candidates(site.request(site.cluster, question));
    ASSERT_TRUE(list);
    const auto what_if = would_win(site.request(site.cluster, question), {}, *chosen, *list);
    ASSERT_TRUE(what_if) << what_if.error().message;
    for (std::size_t i = 0; i < list->size(); ++i)
      for (const WouldWin& change : what_if->changes[i]) {
        if (change.parameter.kind != Parameter::Kind::kLimit) continue;
        const auto wins = [&](double value) {
          const auto plan = run_planner(site.request(site.cluster, with_parameter(question, change.parameter, value)), "auto");
          return plan && is_like((*list)[i], plan->plan);
        };
        const double step = change.at_least ? 1e-5 : -1e-5;
        EXPECT_TRUE(wins(change.needed * (1 + step)));
        EXPECT_FALSE(wins(change.needed * (1 - step)));
        if (!change.at_least || (*list)[i].kind != Candidate::Kind::kNative) continue;
        // Nothing but itself was in its way: it needs exactly the time it takes.
        EXPECT_NEAR(change.needed, (*list)[i].values.latency_ms, 1e-5 * change.needed);
        ++relaxed;
      }
  }
  EXPECT_GT(relaxed, 0);
}

Table random_table(Dice& dice, int version) {
  Table table{.version = version};
  const std::uint32_t devices = 2 + dice.below(3);
  const std::uint32_t ops = 2 + dice.below(6);
  for (std::uint32_t j = 0; j < devices; ++j) table.devices.push_back("d" + std::to_string(j));
  for (std::uint32_t j = 0; j + 1 < devices; ++j)
    table.links.push_back({.bytes_per_s = dice.wide(1e5, 1e8),
                           .rtt_ms = dice.real(0, 20),
                           .from = j,
                           .to = j + 1,
                           .back_bytes_per_s = dice.wide(1e5, 1e8)});
  if (version == 2 && devices > 2)
    table.links.push_back({.bytes_per_s = dice.wide(1e5, 1e8),
                           .rtt_ms = dice.real(0, 20),
                           .from = 0,
                           .to = devices - 1,
                           .back_bytes_per_s = dice.wide(1e5, 1e8)});
  for (std::uint32_t i = 0; i < ops; ++i) {
    table.op_names.push_back("o" + std::to_string(i));
    for (std::uint32_t j = 0; j < devices; ++j) table.runtime_ms.push_back(dice.wide(1, 100) / (1 + j));
    table.output_bytes.push_back(dice.wide(500, 500'000));
    table.memory_bytes.push_back(0);
    table.order.push_back(i);
    if (i > 0) table.edges.emplace_back(i - 1, i);
  }
  table.input_bytes = dice.wide(1e4, 1e6);
  table.result_bytes = 400;
  if (version == 2) {
    table.device_memory_bytes.assign(devices, std::nullopt);
    table.power.assign(devices, std::nullopt);
  }
  return table;
}

bool is_walk_like(const WalkCandidate& candidate, const TableWalk& walk) {
  const auto all_on = [&](std::uint32_t device) {
    return std::all_of(walk.devices.begin(), walk.devices.end(), [&](std::uint32_t each) { return each == device; });
  };
  if (candidate.kind == WalkCandidate::Kind::kNative) return all_on(candidate.index);
  if (candidate.kind == WalkCandidate::Kind::kSplit) return !all_on(walk.devices[0]);
  for (std::size_t i = 1; i < walk.route.size(); ++i) {
    std::ptrdiff_t at[2];
    for (std::size_t k : {0u, 1u})
      at[k] = std::find(candidate.via.begin(), candidate.via.end(), walk.route[i - k]) - candidate.via.begin();
    const auto size = static_cast<std::ptrdiff_t>(candidate.via.size());
    if (at[0] == size || at[1] == size || std::abs(at[0] - at[1]) != 1) return false;
  }
  return walk.route.size() > 1;
}

TEST(WhatIf, ThresholdsOfTablesFlip) {
  Dice dice{std::mt19937_64(74)};
  int checked = 0;
  for (int round = 0; round < rounds(60); ++round) {
    const Table table = random_table(dice, 2);
    const auto chosen = plan_walk(table, {}, "auto", {});
    ASSERT_TRUE(chosen) << chosen.error().message;
    auto list = walk_candidates(table, {}, {});
    ASSERT_TRUE(list);
    const auto routes = walk_routes(table, {}, {});
    ASSERT_TRUE(routes) << routes.error().message;
    list->insert(list->end(), routes->begin(), routes->end());
    const auto what_if = would_win(table, {}, {}, *chosen, *list, {});
    ASSERT_TRUE(what_if) << what_if.error().message;
    for (std::size_t i = 0; i < list->size(); ++i)
      for (const WouldWin& change : what_if->changes[i]) {
        const auto wins = [&](double value) {
          const Table changed = with_parameter(table, {}, change.parameter, value);
          const auto best = plan_walk(changed, {}, "auto", {});
          return best && is_walk_like((*list)[i], best->walk);
        };
        const double step = change.at_least ? 1e-5 : -1e-5;
        EXPECT_TRUE(wins(change.needed * (1 + step))) << change.name;
        EXPECT_FALSE(wins(change.needed * (1 - step))) << change.name;
        ++checked;
      }
  }
  EXPECT_GT(checked, rounds(150));
}

// System: the header's worked example of tables, 50 ms here or 137.6224 ms there, of which 154,528 B at 1.25 MB/s. Expected: it
// is worth sending once 10 + 4 + 154528/bandwidth is below 50 ms, that is from 4.2924 MB/s; or once device 0 is 2.752 times
// slower.
// Each plan of a graph of ops takes a minimum cut for each route, and five devices that are all joined have 65 of them.
TEST(WhatIf, LooksNoLongerForTheManyRoutesOfAGraph) {
  Table table;
  table.version = 2;
  constexpr std::uint32_t kDevices = 5, kOps = 100;
  for (std::uint32_t d = 0; d < kDevices; ++d) {
    table.devices.push_back("d" + std::to_string(d));
    for (std::uint32_t to = 0; to < d; ++to)
      table.links.push_back({.bytes_per_s = 1e6, .rtt_ms = 1, .from = to, .to = d, .back_bytes_per_s = 1e6});
  }
  table.device_memory_bytes.assign(kDevices, std::nullopt);
  table.power.assign(kDevices, std::nullopt);
  for (std::uint32_t op = 0; op < kOps; ++op) {
    table.op_names.push_back("o" + std::to_string(op));
    table.order.push_back(op);
    for (std::uint32_t d = 0; d < kDevices; ++d) table.runtime_ms.push_back(10 - d);
    if (op > 0) table.edges.emplace_back(op / 2, op);
  }
  table.output_bytes.assign(kOps, 1000);
  table.memory_bytes.assign(kOps, 0);
  table.is_chain = false;
  const auto looked_for = [](const Table& whole) {
    const auto plan = plan_walk(whole, {}, "auto", {});
    const auto list = walk_candidates(whole, {}, {});
    const auto found = would_win(whole, {}, {}, *plan, *list, {});
    return found && found->is_complete;
  };
  EXPECT_FALSE(looked_for(table));
  // On one route it is as quick as it was.
  std::erase_if(table.links, [](const TableLink& link) { return link.to != link.from + 1; });
  EXPECT_TRUE(looked_for(table));
}

TEST(WhatIf, ByHand) {
  const auto table = parse_table(R"({"devices": ["pi", "server"], "links": [{"bytes_per_s": 1.25e6, "rtt_ms": 4}],
      "ops": [{"name": "x", "runtime_ms": [50, 10], "output_bytes": 0}], "input_bytes": 150528, "result_bytes": 4000})",
                                 "t.json");
  ASSERT_TRUE(table) << table.error().message;
  const auto chosen = plan_table(*table, "auto");
  ASSERT_TRUE(chosen);
  const auto what_if = would_win(*table, *chosen, {native_table_plan(*table, 0), native_table_plan(*table, 1)});
  ASSERT_TRUE(what_if) << what_if.error().message;
  EXPECT_TRUE(what_if->changes[0].empty());
  const std::vector<WouldWin>& changes = what_if->changes[1];
  ASSERT_EQ(changes.size(), 3u);
  EXPECT_EQ(changes[0].name, "node:pi:slowdown");
  EXPECT_NEAR(changes[0].needed, 137.6224 / 50, 1e-9);
  EXPECT_EQ(changes[0].text, "pi 2.8 times as slow");
  EXPECT_EQ(changes[1].name, "load:pi");
  EXPECT_NEAR(changes[1].needed, 1 - 50 / 137.6224, 1e-9);
  EXPECT_EQ(changes[1].text, "a load of 0.64 instead of 0 on pi");
  EXPECT_EQ(changes[2].name, "link:pi-server:bandwidth");
  EXPECT_NEAR(changes[2].needed, 154528 / 36.0 * 1e3, 1e-3);
  EXPECT_EQ(changes[2].text, "a link of 35 Mbit/s instead of 10 Mbit/s from pi to server");
}

}  // namespace
}  // namespace tideline::what_if
