// What the requests of a fleet's tasks take of a site: for every cut that a task may have, how long each engine and each
// direction of a link is busy with one request, and how long a request takes that meets no other (planning/cost/cost.h).
//
// Pure; thread-safe once made, but for with_blocks(). Refers to the fleet and its profiles.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "planning/fleet/fleet.h"
#include "planning/fleet/profiles.h"
#include "planning/fleet/site_use.h"

namespace tideline::fleet {

// An engine, or one direction of a link, which one request is busy with for so long.
struct Visit {
  std::uint32_t place = 0;
  double busy_s = 0;
  double rate_hz = 0;  // of the requests that the plan counts on there
  bool operator==(const Visit&) const = default;
};

// The requests of one source of a task, at one cut.
struct StreamDemand {
  double alone_s = 0;
  std::vector<Visit> visits;  // by rising place
};

// One way to run a task.
struct Cut {
  std::uint32_t blocks = 0;           // on the gateway
  std::vector<StreamDemand> streams;  // by source
};

class Demands {
 public:
  // REQUIRES: check_profiles(), and a way for every source (site_path_of()).
  Demands(const Fleet& fleet, const FleetProfiles& profiles);

  // Places are the nodes, then the links upwards, then the links back.
  std::size_t places() const { return fleet_.cluster.nodes.size() + 2 * fleet_.cluster.links.size(); }
  bool is_engine(std::uint32_t place) const { return place < fleet_.cluster.nodes.size(); }
  // Of a place that is a link.
  std::size_t link_of(std::uint32_t place) const { return (place - fleet_.cluster.nodes.size()) % fleet_.cluster.links.size(); }
  std::uint32_t up(std::size_t link) const { return static_cast<std::uint32_t>(fleet_.cluster.nodes.size() + link); }
  std::uint32_t back(std::size_t link) const { return up(link + fleet_.cluster.links.size()); }

  // Tasks that ask the same of the same places are of one kind.
  std::uint32_t kind(std::size_t task) const { return kind_of_[task]; }
  std::size_t kinds() const { return cuts_.size(); }
  // The cuts with which a request that meets no other is in time, but for those that another beats at every place.
  const std::vector<Cut>& cuts(std::size_t task) const { return cuts_[kind_of_[task]]; }
  // The number among cuts() of exactly so many blocks, which may be one that is late. Nothing: its nodes lack the memory, or
  // tiles rule it out.
  std::optional<std::uint32_t> with_blocks(std::size_t task, std::uint32_t blocks);

 private:
  std::optional<Cut> cut(const FleetTask& task, std::uint32_t blocks);
  // Without the rates; nothing where the nodes lack the memory.
  const std::optional<StreamDemand>& stream(const FleetTask& task, const FleetSource& source, std::uint32_t blocks);

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  const std::vector<std::optional<SitePath>> ways_;  // by node
  std::optional<SiteUse> reserved_;                  // by tasks in tiles, if there are any
  std::vector<std::uint32_t> kind_of_;               // by task
  std::vector<std::vector<Cut>> cuts_;               // by kind
  std::map<std::tuple<std::size_t, std::size_t, std::uint32_t, std::string, double, double>, std::optional<StreamDemand>> known_;
};

}  // namespace tideline::fleet
