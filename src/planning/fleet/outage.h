// A site without the nodes and links that do not work, and what that means for each task. Pure functions; thread-safe.
//
//   Fleet site = without(fleet, outage);
//   for (const FleetTask& task : fleet.tasks)
//     if (!what_stops(fleet, site, profiles, outage, task)) site.tasks.push_back(task);
#pragma once

#include <optional>
#include <set>
#include <string>

#include "planning/fleet/fleet.h"
#include "planning/fleet/profiles.h"

namespace tideline::fleet {

struct Outage {
  std::set<std::size_t> nodes = {};    // that nobody reaches
  std::set<std::size_t> sources = {};  // that the coordinator does not reach; they may still serve other nodes
  std::set<SiteResource> links = {};
};

// The fleet on what works, without tasks. Nodes keep their indices, and links do not.
Fleet without(const Fleet& whole, const Outage& outage);

// What the task misses on its paths: "node 'gw' cannot be reached"; empty: nothing.
std::string loss_of(const Fleet& whole, const Outage& outage, const FleetTask& task);

struct Stop {
  bool is_outage = false;  // otherwise it could not run on the whole site either
  Error error;
};
// Why the task could not run on `site`, which is without(whole, outage), even alone; nothing: it could.
std::optional<Stop> what_stops(const Fleet& whole, const Fleet& site, const FleetProfiles& profiles, const Outage& outage,
                               const FleetTask& task);

}  // namespace tideline::fleet
