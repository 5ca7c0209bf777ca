// An independent judge of admission: it sends requests through a site one by one. It knows the site's numbers and shares no code
// with src/planning/fleet or src/research/sim.
//
// Engines run the request that is due first on the next free worker, without preemption. A link is shared equally by the
// connections that send. Periodic sources are restarted many times with other phases. A task meets its deadline if at most one of
// its requests in a hundred is late.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "fleet_site.h"

namespace tideline::fleet {

// The part of each task's requests that is late in so many simulated seconds; 0 for those that do not run. Equal tasks on equal
// routes are counted together.
std::vector<double> late_parts(const SiteNumbers& site, const Choice& choice, double seconds, std::uint64_t seed = 1);
// Ends early when the answer is clearly no.
bool all_in_time(const SiteNumbers& site, const Choice& choice, double seconds, std::uint64_t seed = 1);

// By trying every choice on the first cloud: the most tasks of the highest priority, with them the most of the next, and so on.
std::vector<std::size_t> most_in_time(const SiteNumbers& site, double seconds);
// The largest choice that a local search finds from `start` in so many rounds, whatever the priorities. Each gain is confirmed by
// a simulation of `seconds`.
Choice improved_choice(const SiteNumbers& site, Choice start, double seconds, std::size_t rounds);
std::size_t running(const Choice& choice);

}  // namespace tideline::fleet
