#include "research/sim/adapt/scenario.h"

#include <algorithm>
#include <limits>

#include <fmt/format.h>

namespace tideline::adapt {
namespace {

constexpr Bytes kBlockParameters = 1'000'000;

Profile random_profile(SeededRandom& random) {
  Profile profile{.model_name = "simulated"};
  const std::uint32_t blocks = 4 + random.below(6);
  double bytes = random.log_uniform(30e3, 300e3);
  for (std::uint32_t i = 0; i < blocks; ++i) {
    profile.cuts.push_back({.bytes = static_cast<Bytes>(bytes)});
    bytes = std::clamp(bytes * random.log_uniform(0.15, 1.5), 500.0, 300e3);
    profile.blocks.push_back(
        {.name = fmt::format("block{}", i), .time = Millis(random.log_uniform(1, 8)), .parameter_bytes = kBlockParameters});
    profile.whole += profile.blocks.back().time;
  }
  profile.cuts.push_back({.bytes = 400});
  return profile;
}

// A chain of two or three nodes, which may have a second server and a link that bypasses the gateway.
Cluster random_cluster(SeededRandom& random) {
  Cluster cluster;
  const auto node = [&](const char* name, Tier tier, double slowdown) {
    cluster.nodes.push_back({.name = name, .tier = tier, .slowdown = slowdown});
  };
  const auto link = [&](std::uint32_t from, std::uint32_t to) {
    const double bytes_per_s = random.log_uniform(1e6, 30e6);
    cluster.links.push_back({.from = static_cast<NodeId>(from),
                             .to = static_cast<NodeId>(to),
                             .bytes_per_s = bytes_per_s,
                             .back_bytes_per_s = bytes_per_s,
                             .rtt = Millis(random.log_uniform(1, 30))});
  };
  const std::uint32_t shape = random.below(5);
  node("camera", Tier::kDevice, random.uniform(4, 12));
  node("gateway", Tier::kEdge, random.uniform(1.5, 4));
  if (shape >= 1) node("server", Tier::kCloud, 1);
  if (shape >= 4) node("spare", Tier::kCloud, random.uniform(1, 2));
  link(0, 1);
  if (shape == 3) link(0, 2);
  if (shape >= 1) link(1, 2);
  if (shape >= 4) link(1, 3);
  return cluster;
}

void add_fault(SeededRandom& random, Scenario& scenario) {
  using Kind = Fault::Kind;
  const std::size_t nodes = scenario.cluster.nodes.size();
  Fault fault{.kind = static_cast<Kind>(random.below(6)), .from = Millis(random.uniform(2000, kFaultsEnd.count() - 1000))};
  fault.to = std::min(kFaultsEnd, fault.from + Millis(random.log_uniform(200, 45'000)));
  fault.index = random.below(scenario.cluster.links.size());
  if (fault.kind == Kind::kKill || fault.kind == Kind::kFreeze) fault.index = 1 + random.below(nodes - 1);
  if (fault.kind == Kind::kSlowdown) {
    fault.index = random.below(nodes);
    fault.factor = random.log_uniform(1.5, 12);
  }
  if (fault.kind == Kind::kBandwidth) fault.factor = random.log_uniform(0.05, 4);
  if (fault.kind == Kind::kDelay) fault.factor = random.log_uniform(10, 400);
  if (!fault.is_outage() && random.below(4) == 0) fault.to = Millis(std::numeric_limits<double>::infinity());
  if (random.below(4) != 0) return scenario.faults.push_back(fault);
  // It flaps.
  const Millis period(random.log_uniform(600, 9000)), end = std::min(fault.to, kFaultsEnd);
  for (; fault.from < end; fault.from += period) {
    fault.to = std::min(end, fault.from + period / 2);
    scenario.faults.push_back(fault);
  }
}

}  // namespace

Scenario make_scenario(SeededRandom& random) {
  Scenario scenario;
  scenario.cluster = random_cluster(random);
  scenario.profile = random_profile(random);
  scenario.keep_on_source = random.below(3);
  // The camera cannot run the whole model.
  if (random.below(4) == 0) scenario.cluster.nodes[0].memory_bytes = 3 * kBlockParameters;
  for (std::uint32_t count = 2 + random.below(6); count > 0; --count) add_fault(random, scenario);
  return scenario;
}

std::string describe(const Cluster& cluster, const Fault& fault) {
  const auto node = [&] { return cluster.nodes[fault.index].name; };
  const auto link = [&] {
    const Link& known = cluster.links[fault.index];
    return fmt::format("{} -> {}", cluster.nodes[static_cast<std::size_t>(known.from)].name,
                       cluster.nodes[static_cast<std::size_t>(known.to)].name);
  };
  const std::string duration = fault.to > kFaultsEnd ? "from now on" : "for " + format_millis(fault.to - fault.from);
  switch (fault.kind) {
    case Fault::Kind::kKill: return fmt::format("{} is killed {}", node(), duration);
    case Fault::Kind::kFreeze: return fmt::format("{} is frozen {}", node(), duration);
    case Fault::Kind::kCut: return fmt::format("{} is cut {}", link(), duration);
    case Fault::Kind::kSlowdown: return fmt::format("{} is {:.1f} times slower {}", node(), fault.factor, duration);
    case Fault::Kind::kBandwidth: return fmt::format("{} has {:.2f} of its bandwidth {}", link(), fault.factor, duration);
    case Fault::Kind::kDelay: return fmt::format("{} takes {:.0f} ms longer {}", link(), fault.factor, duration);
  }
  return "";
}

}  // namespace tideline::adapt
