// Scenario: a random cluster, model and list of faults for the simulator. The same seed gives the same value on every platform.
#pragma once

#include <cmath>
#include <cstdint>
#include <random>
#include <string>
#include <vector>

#include "planning/cluster/cluster.h"
#include "planning/profile/profile.h"

namespace tideline::adapt {

// The distributions of <random> differ between standard libraries.
class SeededRandom {
 public:
  explicit SeededRandom(std::uint64_t seed) : engine_(seed) {}
  double uniform(double from, double to) { return from + (to - from) * std::ldexp(static_cast<double>(engine_() >> 11U), -53); }
  double log_uniform(double from, double to) { return std::exp(uniform(std::log(from), std::log(to))); }
  std::uint32_t below(std::size_t count) { return static_cast<std::uint32_t>(engine_() % count); }

 private:
  std::mt19937_64 engine_;
};

struct Fault {
  enum class Kind : std::uint8_t {
    kKill,       // of a node: connections are refused, and it returns without its plans
    kFreeze,     // of a node: it is silent, and continues where it was
    kCut,        // of a link: it is silent
    kSlowdown,   // of a node, by `factor`
    kBandwidth,  // of a link, times `factor`
    kDelay,      // of a link: `factor` more milliseconds for a round trip
  };
  Kind kind = Kind::kKill;
  std::uint32_t index = 0;
  Millis from{0};
  Millis to{0};
  double factor = 1;
  bool is_outage() const { return kind <= Kind::kCut; }
};

// Nothing changes afterwards. A change of speed may last.
inline constexpr Millis kFaultsEnd{50'000};

struct Scenario {
  Cluster cluster;
  Profile profile;  // of every node
  std::uint32_t keep_on_source = 0;
  std::vector<Fault> faults;
};

Scenario make_scenario(SeededRandom& random);
// "server is killed for 3.2 s".
std::string describe(const Cluster& cluster, const Fault& fault);

}  // namespace tideline::adapt
