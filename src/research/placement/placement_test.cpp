// Goal: exact and heuristic placements, bounds, paths and fog sites agree with brute force on small seeded instances.
#include <cmath>
#include <functional>
#include <map>
#include <random>
#include <set>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "research/placement/constrained_path.h"
#include "research/placement/fog_sites.h"
#include "research/placement/place.h"
#include "research/placement/problem.h"
#include "research/placement/relaxation.h"

namespace tideline::placement {
namespace {

struct Dice {
  std::mt19937 engine;
  std::size_t below(std::size_t count) { return engine() % count; }
  double between(int least, int most) { return least + static_cast<double>(below(static_cast<std::size_t>(most - least) + 1)); }
};

Cluster random_cluster(Dice& dice, std::size_t count) {
  Cluster cluster;
  for (std::size_t i = 0; i < count; ++i)
    cluster.nodes.push_back({.name = fmt::format("n{}", i),
                             .tier = i % 2 == 0 ? Tier::kDevice : Tier::kEdge,
                             .host = "127.0.0.1",
                             .port = static_cast<std::uint16_t>(7000 + i),
                             .threads = static_cast<int>(dice.between(2, 6)),
                             .memory_bytes = static_cast<Bytes>(dice.between(3, 8) * 1e8),
                             .slowdown = dice.between(1, 2),
                             .availability = 1 - dice.between(0, 20) / 1000,
                             .price = dice.between(0, 9) / 100});
  for (std::size_t from = 0; from < count; ++from)
    for (std::size_t to = 0; to < count; ++to)
      if (from != to && dice.below(5) < 2)
        cluster.links.push_back({.from = static_cast<NodeId>(from),
                                 .to = static_cast<NodeId>(to),
                                 .bytes_per_s = dice.between(4, 12) * 1e5,
                                 .back_bytes_per_s = dice.between(2, 12) * 1e5,
                                 .rtt = Millis(dice.between(0, 40)),
                                 .availability = 1 - dice.between(0, 20) / 1000,
                                 .price = dice.between(0, 9) / 100});
  return cluster;
}

Application random_application(Dice& dice, std::size_t count, std::size_t nodes) {
  Application app;
  for (std::size_t i = 0; i < count; ++i) {
    app.operators.push_back({.name = fmt::format("o{}", i),
                             .cores = dice.between(0, 4) / 2,
                             .memory = static_cast<Bytes>(dice.between(0, 3) * 1e8),
                             .time = Millis(dice.between(0, 20))});
    if (dice.below(4) == 0) app.operators.back().nodes = {dice.below(nodes)};
    for (std::size_t k = i == 0 ? 0 : dice.below(3); k > 0; --k)
      app.streams.push_back({dice.below(i), i, dice.between(1, 4) * 1e5});
  }
  app.weights = {};
  for (int k = 0; k < 2; ++k) app.weights[dice.below(kMetricCount)] += 1;
  if (dice.below(3) == 0) app.limits[kResponseTime] = dice.between(40, 90);
  if (dice.below(4) == 0) app.limits[kCost] = dice.between(20, 70) / 100;
  if (dice.below(2) == 0)
    for (std::size_t node = 0; node < nodes; ++node) app.fixed_prices[node] = dice.between(0, 15) / 100;
  return app;
}

using NodeList = std::vector<std::size_t>;

// By their two ends.
std::map<NodeList, std::vector<NodeList>> all_simple_paths(const Cluster& cluster) {
  std::set<NodeList> joined;
  for (const Link& link : cluster.links) {
    const auto a = static_cast<std::size_t>(link.from), b = static_cast<std::size_t>(link.to);
    joined.insert({NodeList{a, b}, NodeList{b, a}});
  }
  std::map<NodeList, std::vector<NodeList>> paths;
  const std::function<void(NodeList, std::size_t)> walk = [&](NodeList path, std::size_t node) {
    path.push_back(node);
    paths[{path.front(), node}].push_back(path);
    for (const NodeList& ends : joined)
      if (ends[0] == node && std::ranges::count(path, ends[1]) == 0) walk(path, ends[1]);
  };
  for (std::size_t node = 0; node < cluster.nodes.size(); ++node) walk({}, node);
  return paths;
}

// Over all nodes and routes. Infinite if no placement is feasible.
double brute_force(const Application& app, const Cluster& cluster) {
  const Problem problem(app, cluster);
  Placement placement{.nodes = Assignment(app.operators.size())};
  double best = HUGE_VAL;
  auto paths = all_simple_paths(cluster);
  Application routed = app;
  routed.streams.clear();
  // One more stream lowers no metric and repairs no violation.
  const std::function<void()> route_next = [&] {
    const Audit found = audit(routed, cluster, placement);
    if (!found.violations.empty() || problem.objective(found.metrics) >= best) return;
    if (routed.streams.size() == app.streams.size()) {
      best = problem.objective(found.metrics);
      return;
    }
    const Stream& stream = app.streams[routed.streams.size()];
    routed.streams.push_back(stream);
    for (const NodeList& path : paths[{placement.nodes[stream.from], placement.nodes[stream.to]}]) {
      placement.routes.push_back(path);
      route_next();
      placement.routes.pop_back();
    }
    routed.streams.pop_back();
  };
  for (std::size_t digit = 0; digit < placement.nodes.size();) {
    route_next();
    for (digit = 0; digit < placement.nodes.size() && ++placement.nodes[digit] == cluster.nodes.size();)
      placement.nodes[digit++] = 0;
  }
  return best;
}

TEST(Placement, CbcAndTheHeuristicAgreeWithBruteForce) {
  int feasible = 0, infeasible = 0;
  for (unsigned seed = 0; seed < 30; ++seed) {
    SCOPED_TRACE(fmt::format("seed {}", seed));
    Dice dice{std::mt19937(seed)};
    Cluster cluster = random_cluster(dice, 4);
    const Application app = random_application(dice, 6, 4);
    const double optimum = brute_force(app, cluster);
    ++(std::isinf(optimum) ? infeasible : feasible);
    for (const Method method : {Method::kExact, Method::kHeuristic}) {
      const auto placed = place(app, cluster, {.method = method}, {});
      if (std::isinf(optimum)) {
        ASSERT_FALSE(placed);
        EXPECT_EQ(placed.error().code, ErrorCode::kInfeasible) << placed.error().message;
        continue;
      }
      ASSERT_TRUE(placed) << placed.error().message;
      EXPECT_NEAR(placed->objective, optimum, 1e-6 * optimum + 1e-12);
      EXPECT_EQ(placed->found_by, method);
      EXPECT_TRUE(method != Method::kExact || placed->is_optimal());
    }
    // More capacity never makes the optimum worse.
    for (Node& node : cluster.nodes) ++node.threads;
    for (Link& link : cluster.links) link.bytes_per_s *= 2;
    if (const auto relaxed = place(app, cluster, {.method = Method::kExact}, {}); std::isfinite(optimum)) {
      EXPECT_LE(relaxed.value().objective, optimum * (1 + 1e-6));
    }
  }
  EXPECT_GE(feasible, 10);
  EXPECT_GE(infeasible, 3);
}

TEST(Placement, CompetingStreamsTakeDetoursAndOneMoreLinkNeverHarms) {
  int detours = 0, improved = 0;
  for (unsigned seed = 0; seed < 32; ++seed) {
    SCOPED_TRACE(fmt::format("seed {}", seed));
    Dice dice{std::mt19937(seed)};
    Cluster cluster = random_cluster(dice, 5);
    Application app{.operators = {{.name = "a", .nodes = {0}}, {.name = "b", .cores = 1}, {.name = "c", .nodes = {4}}},
                    .weights = {}};
    for (std::size_t i = 0; i < 4; ++i) app.streams.push_back({i % 2, i == 0 ? 1U : 2U, dice.between(2, 5) * 1e5});
    app.weights[seed % kMetricCount] = 1;
    const double optimum = brute_force(app, cluster);
    const auto solve = [&](Method method) {
      const auto placed = place(app, cluster, {.method = method}, {});
      if (placed && placed->placement.routes[1] != placed->placement.routes[3]) ++detours;
      return placed ? placed->objective : HUGE_VAL;
    };
    if (std::isinf(optimum)) {
      EXPECT_EQ(solve(Method::kExact), optimum);
      continue;
    }
    EXPECT_NEAR(solve(Method::kExact), optimum, 1e-6 * optimum);
    EXPECT_NEAR(solve(Method::kHeuristic), optimum, 1e-6 * optimum);
    EXPECT_LE(lower_bound(Problem(app, cluster), 1.5 * optimum, {}), optimum * (1 + 1e-9));
    const Link gone = cluster.links[dice.below(cluster.links.size())];
    std::erase_if(cluster.links,
                  [&](const Link& link) { return std::minmax(link.from, link.to) == std::minmax(gone.from, gone.to); });
    const double without = solve(Method::kExact);
    EXPECT_GE(without, optimum * (1 - 1e-6));
    improved += without > optimum * 1.001 ? 1 : 0;
  }
  EXPECT_GT(detours, 5);
  EXPECT_GT(improved, 5);
}

TEST(Placement, TheBoundIsNeverAboveTheOptimum) {
  double ratios = 0, count = 0;
  for (unsigned seed = 100; seed < 200; ++seed) {
    Dice dice{std::mt19937(seed)};
    const Cluster cluster = random_cluster(dice, 4);
    const Application app = random_application(dice, 5, 4);
    const double optimum = brute_force(app, cluster);
    if (std::isinf(optimum) || optimum == 0) continue;
    // Steered by a poor placement, so that the optimum itself cannot stop it.
    const double bound = lower_bound(Problem(app, cluster), 1.5 * optimum, {});
    EXPECT_LE(bound, optimum * (1 + 1e-9)) << "seed " << seed;
    ratios += bound / optimum;
    ++count;
  }
  EXPECT_GT(count, 30);
  // These instances are tight, so even the linear programme has a gap.
  EXPECT_GT(ratios / count, 0.8);
}

TEST(Placement, TheAuditFindsEachKindOfViolation) {
  const Cluster cluster = parse_cluster(R"({version: 2, nodes: [
      {name: a, tier: device, address: "127.0.0.1:1", slowdown: 2, memory: 100MB, availability: 0.9, price: 1},
      {name: b, tier: edge, address: "127.0.0.1:2", availability: 0.5}, {name: c, tier: cloud, address: "127.0.0.1:3"}],
    links: [{from: b, to: a, bandwidth: 9MB/s, bandwidth_back: 1MB/s, rtt: 4ms, price: 1},
            {from: b, to: c, bandwidth: 9MB/s, rtt: 10ms, availability: 0.8}]})",
                                        "")
                              .value();
  const Application app = parse_application(R"({operators: [{name: x, cores: 1, memory: 200MB, time: 3ms, tier: edge},
      {name: y, time: 1ms}], streams: [{from: x, to: y, rate: 2MB/s}], limits: {response-time: 13ms}})",
                                            "", cluster)
                              .value();
  const Audit found = audit(app, cluster, {.nodes = {0, 2}, .routes = {{0, 1, 2}}});
  EXPECT_THAT(found.metrics,
              testing::Pointwise(testing::DoubleNear(1e-9), Metrics{6 + 2 + 5 + 1, 4e6, -std::log(0.9 * 0.5 * 0.8), 2 + 7.2}));
  using testing::StartsWith;
  EXPECT_THAT(found.violations, testing::ElementsAre(StartsWith("the nodes of 'x'"), StartsWith("the cores of 'a'"),
                                                     StartsWith("the memory of 'a'"), StartsWith("the bandwidth from 'a' to 'b'"),
                                                     StartsWith("the limit on response_time")));
  EXPECT_THAT(audit(app, cluster, {.nodes = {1, 2}, .routes = {{1, 0, 2}}}).violations,
              testing::Contains(StartsWith("the stream")));
  EXPECT_EQ(parse_cluster(write_cluster(cluster), "").value(), cluster);
}

TEST(ConstrainedPath, AgreesWithAllSimplePaths) {
  int bound_by_limits = 0;
  for (unsigned seed = 0; seed < 400; ++seed) {
    Dice dice{std::mt19937(seed)};
    const Cluster cluster = random_cluster(dice, 7);
    PathQuestion question{.from = 0, .to = 6, .objective = static_cast<PathMetric>(dice.below(kPathMetricCount))};
    const PathSums limits{dice.between(8, 40), dice.between(1, 4), dice.between(10, 60) / 1000, dice.between(4, 20) / 100};
    for (std::size_t metric = 0; metric < kPathMetricCount; ++metric)
      if (dice.below(2) == 0) question.limits[metric] = limits[metric] + 1e-6;
    question.bytes_per_s = dice.between(0, 5) * 1e5;
    double best = HUGE_VAL, unlimited = HUGE_VAL;
    const std::vector<Arc> arcs = arcs_of(cluster);
    const std::function<void(std::size_t, unsigned, PathSums)> walk = [&](std::size_t node, unsigned seen, PathSums sums) {
      if (node == question.to) {
        unlimited = std::min(unlimited, sums[question.objective]);
        for (std::size_t metric = 0; metric < kPathMetricCount; ++metric)
          if (sums[metric] > question.limits[metric].value_or(HUGE_VAL)) return;
        best = std::min(best, sums[question.objective]);
        return;
      }
      if (node != question.from) sums[kPathRisk] -= std::log(cluster.nodes[node].availability);
      for (const Arc& arc : arcs)
        if (arc.from == node && (seen >> arc.to & 1) == 0 && arc.bytes_per_s >= question.bytes_per_s)
          walk(arc.to, seen | 1U << arc.to, {sums[0] + arc.delay_ms, sums[1] + 1, sums[2] + arc.risk, sums[3] + arc.price});
    };
    walk(0, 1, {});
    const auto path = find_path(cluster, question, {});
    ASSERT_EQ(static_cast<bool>(path), std::isfinite(best)) << "seed " << seed;
    if (!path) continue;
    EXPECT_NEAR(path->sums[question.objective], best, 1e-9) << "seed " << seed;
    EXPECT_EQ(static_cast<double>(path->nodes.size()), path->sums[kPathHops] + 1);
    bound_by_limits += best > unlimited ? 1 : 0;
  }
  EXPECT_GT(bound_by_limits, 20);
}

// The least cost of sites that serve all devices, by trying every assignment.
double cheapest_sites(const Cluster& cluster, const FogQuestion& question) {
  const Network network(cluster);
  std::vector<std::size_t> served(cluster.nodes.size());
  const std::function<double(std::size_t)> from = [&](std::size_t device) {
    double best = device < served.size() ? HUGE_VAL : 0;
    for (std::size_t site = 1; device < served.size() && site < served.size(); site += 2) {
      const RouteSums& route = network.route(device, site);
      if (!route.exists || route.delay_ms > question.delay.count() || served[site] == question.devices_max) continue;
      const double cost = served[site]++ == 0 ? *cluster.nodes[site].price * cluster.nodes[site].threads : 0;
      best = std::min(best, cost + from(device + 2));
      --served[site];
    }
    return best;
  };
  return from(0);
}

TEST(FogSites, ServeEveryDeviceAndAreNoCheaperThanBruteForce) {
  int feasible = 0;
  for (unsigned seed = 0; seed < 40; ++seed) {
    SCOPED_TRACE(fmt::format("seed {}", seed));
    Dice dice{std::mt19937(seed)};
    const Cluster cluster = random_cluster(dice, 10);
    const Network network(cluster);
    const FogQuestion question{Millis(dice.between(5, 14)), 1 + dice.below(5)};
    const double optimum = cheapest_sites(cluster, question);
    const auto greedy = greedy_fog_sites(cluster, network, question);
    ASSERT_EQ(static_cast<bool>(greedy), std::isfinite(optimum));
    if (!greedy) continue;
    ++feasible;
    EXPECT_NEAR(optimal_fog_sites(cluster, network, question, 60, {}).value()->cost, optimum, 1e-9);
    EXPECT_GE(greedy->cost, optimum - 1e-9);
    const Cluster fog = parse_cluster(write_cluster(fog_cluster(cluster, network, *greedy)), "").value();
    ASSERT_EQ(fog.links.size(), 5U);
    for (const Link& link : fog.links) {
      const auto node = [&](NodeId id) { return node_index(cluster, fog.nodes[static_cast<std::size_t>(id)].name); };
      EXPECT_LE(network.route(node(link.from), node(link.to)).delay_ms, question.delay.count());
      EXPECT_LE(std::ranges::count(fog.links, link.to, &Link::to), static_cast<std::ptrdiff_t>(question.devices_max));
    }
  }
  EXPECT_GT(feasible, 15);
}

}  // namespace
}  // namespace tideline::placement
