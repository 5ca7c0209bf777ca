// A site without the nodes and links that do not work, and with the measured speed of the slow ones, and what that means for each
// task. Pure functions; thread-safe.
//
//   Fleet site = without(fleet, outage);
//   for (const FleetTask& task : fleet.tasks)
//     if (!what_stops(fleet, site, profiles, outage, task)) site.tasks.push_back(task);
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "planning/fleet/fleet.h"
#include "planning/fleet/profiles.h"

namespace tideline::fleet {

SiteResource ends_of(const Link& link);

// The factor of a link that is too slow to be measured. Plans do without it.
inline constexpr double kSlowdownMax = 1e6;

// Of a node or a link, against its profiles or the cluster file.
struct Slowness {
  double factor = 1;  // on the time of computing, or of bytes
  Millis delay{0};    // added to a link's round trip
  bool operator==(const Slowness&) const = default;
};
// "node 'gw' is 2.5 times slower than its profile".
std::string slowness_text(const Cluster& cluster, const SiteResource& resource, const Slowness& slowness);

struct Outage {
  std::set<std::size_t> nodes = {};    // that nobody reaches
  std::set<std::size_t> sources = {};  // that the coordinator does not reach; they may still serve other nodes
  std::set<SiteResource> links = {};
  std::map<SiteResource, Slowness> slow = {};
  bool is_unmeasurable(const SiteResource& link) const { return slow.contains(link) && slow.at(link).factor >= kSlowdownMax; }
  bool operator==(const Outage&) const = default;
};

// The fleet on what works, without tasks. Nodes keep their indices, and links do not.
Fleet without(const Fleet& whole, const Outage& outage);

// What the task misses on its paths: "node 'gw' cannot be reached", or a slowness; empty: nothing.
std::string loss_of(const Fleet& whole, const Outage& outage, const FleetTask& task);
// The same, followed by why the task then does not run. REQUIRES: there is a loss.
std::string loss_and(const Fleet& whole, const Outage& outage, const FleetTask& task, const std::string& why);

struct Stop {
  bool is_outage = false;  // otherwise it could not run on the whole site either
  Error error;
};
// Why the task could not run on `site`, which is without(whole, outage), even alone; nothing: it could.
std::optional<Stop> what_stops(const Fleet& whole, const Fleet& site, const FleetProfiles& profiles, const Outage& outage,
                               const FleetTask& task);

}  // namespace tideline::fleet
