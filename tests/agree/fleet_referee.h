// What is right to let in on a small site, found without the planner: every choice of tasks and cuts is tried, and each is judged
// by sending requests through the site one by one. Knows the site's numbers and nothing of src/planning/fleet or
// src/planning/sim.
//
// Engines run one request at a time, the one whose answer is due first, and are not interrupted; a link carries all that send at
// once at equal parts. Sources begin one after the other and send a little more rarely than they say, each by its own part. A
// task is in time when at most one of its requests in a hundred is late.
#pragma once

#include <cstddef>
#include <optional>
#include <vector>

#include "fleet_site.h"

namespace tideline::fleet {

// By task: blocks on its gateway, or nothing: it does not run.
using Choice = std::vector<std::optional<std::size_t>>;

// The part of each task's requests that is late when these run; 0 for the others.
std::vector<double> late_parts(const SiteNumbers& site, const Choice& choice, double seconds);
bool all_in_time(const SiteNumbers& site, const Choice& choice, double seconds);

// The most tasks of the highest priority, and with them the most of the next, and so on: how many of each, the highest first.
std::vector<std::size_t> most_in_time(const SiteNumbers& site, double seconds);

}  // namespace tideline::fleet
