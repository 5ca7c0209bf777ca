// The distribution of the time that a request waits at one engine or link, over random phases of all sources
// (docs/internals/admission.md).
//
// An engine serves the earliest deadline first on its workers, without preemption. A link is shared equally by the connections
// that send. Pure; thread-safe.
#pragma once

#include <array>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace tideline::fleet {

// The requests of one source at one resource.
struct Flow {
  double service_s = 0;  // on one worker, or alone on the link
  double rate_hz = 0;
  double deadline_s = 0;  // from its arrival at an engine; 0 on links
  auto operator<=>(const Flow&) const = default;
};

// An engine or one direction of a link, and its traffic.
struct Queue {
  struct Entry {
    Flow flow;
    std::uint32_t sources = 0;
  };
  bool is_link = false;
  bool periodic = true;  // otherwise arrivals are Poisson
  double workers = 1;
  double scale = 1;               // multiplies every service time
  std::vector<Entry> flows = {};  // sorted, each flow once
  double load = 0;                // of all workers together, scaled
  double longest_s = 0;           // service time, scaled

  // Negative `sources` remove. REQUIRES: no more than there are.
  void add(const Flow& flow, int sources);
  void set_scale(double factor);
};

// Element g is the probability of a wait of at most (g + 0.5) bins. The last one belongs to the slack that it was made for.
inline constexpr std::size_t kWaitBins = 32;
using WaitCdf = std::array<double, kWaitBins>;
inline double bin_width_s(double slack_s) { return slack_s / (static_cast<double>(kWaitBins) - 0.5); }

// A wait that is next to never exceeded: the demand bound of periodic sources, or the length of a rare busy period if that is
// shorter. REQUIRES here and below: `own` is in the queue, and the load is below 1.
double wait_bound_s(const Queue& queue, const Flow& own);
// A wait that is not exceeded whatever the phases of the sources are; infinite for Poisson arrivals.
double any_phase_bound_s(const Queue& queue, const Flow& own);
// REQUIRES: slack_s > 0.
WaitCdf wait_cdf(const Queue& queue, const Flow& own, double slack_s);

// How the waits at two resources of a route combine: the weights of a mixture, whose rest is a sum of independent waits.
struct Dependence {
  double coinciding = 0;  // long waits occur together, so quantiles add
  double absorbed = 0;    // the first queue has spaced the requests out, so only the longer wait counts
};
WaitCdf sum_of_waits(const WaitCdf& first, const WaitCdf& second, const Dependence& dependence);

}  // namespace tideline::fleet
