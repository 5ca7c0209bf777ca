// What the requests of a fleet's tasks take of a site: for every way to run a task, how long each engine and each direction of a
// link is busy with one request, how long a request takes that meets no other (planning/cost/cost.h), the memory and the power.
//
// Pure; thread-safe once made, but for with_routes() and update(). Refers to the fleet and its profiles.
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
#include "planning/fleet/task_routes.h"

namespace tideline::fleet {

// An engine, or one direction of a link, which one request is busy with for so long.
struct Visit {
  std::uint32_t place = 0;
  double busy_s = 0;
  double rate_hz = 0;         // of the requests that the plan counts on there
  std::uint32_t step = 0;     // a request makes its visits in the order of this number
  bool is_exclusive = false;  // It takes all workers, and `rate_hz` counts it once for each.
  bool operator==(const Visit&) const = default;
};

// The requests on one route of a task.
struct StreamDemand {
  double alone_s = 0;
  std::vector<Visit> visits;  // by rising place, each place once
};

// A segment that a node has loaded. Tasks with the same `segment` on a node share one copy of it.
struct SegmentMemory {
  std::uint32_t node = 0;
  std::uint32_t segment = 0;  // identifies the model and its range of blocks
  Bytes bytes = 0;
  auto operator<=>(const SegmentMemory&) const = default;
};

// Mean watts above idle that one task adds to a node with a power budget.
struct PowerDraw {
  std::uint32_t node = 0;
  double requests_w = 0;
  double decoding_w = 0;  // of its camera, at any rate
  double watts(double rate_factor = 1) const { return rate_factor * requests_w + decoding_w; }
};

// One way to run a task.
struct Cut {
  std::uint32_t blocks = 0;           // on the gateway of its first route
  std::vector<StreamDemand> streams;  // by route; a replica is a stream with its part of the source's rate
  TaskPlacement routes = {};
  std::vector<SegmentMemory> memory = {};  // sorted, each once; only on nodes that have a memory limit, which it keeps alone
  std::vector<PowerDraw> power = {};       // by rising node; it may exceed a budget
};

template <class Function>
void each_visit(const Cut& cut, const Function& function) {
  for (const StreamDemand& stream : cut.streams)
    for (const Visit& visit : stream.visits) function(visit);
}

// Where it can meet other tasks. A power budget has the place of its node's engine.
template <class Function>
void each_place(const Cut& cut, const Function& function) {
  each_visit(cut, [&](const Visit& visit) { function(visit.place); });
  for (const PowerDraw& draw : cut.power) function(draw.node);
}

class Demands {
 public:
  // REQUIRES: check_profiles().
  Demands(const Fleet& fleet, const FleetProfiles& profiles);

  // Places are the nodes, then the links upwards, then the links back.
  std::size_t places() const { return fleet_.cluster.nodes.size() + 2 * fleet_.cluster.links.size(); }
  bool is_engine(std::uint32_t place) const { return place < fleet_.cluster.nodes.size(); }
  // Of a place that is a link.
  std::size_t link_of(std::uint32_t place) const { return (place - fleet_.cluster.nodes.size()) % fleet_.cluster.links.size(); }
  std::uint32_t up(std::size_t link) const { return static_cast<std::uint32_t>(fleet_.cluster.nodes.size() + link); }
  std::uint32_t back(std::size_t link) const { return up(link + fleet_.cluster.links.size()); }
  // The requests that a place serves at once: the workers of an engine, and 1 for a link.
  double capacity(std::uint32_t place) const { return is_engine(place) ? workers_[place] : 1; }
  // What a node's power budget leaves for tasks; infinite without one.
  double capacity_w(std::size_t node) const { return capacity_w_[node]; }

  // Tasks that ask the same of the same places are of one kind.
  std::uint32_t kind(std::size_t task) const { return kind_of_[task]; }
  // Tasks with the same number above 0 read one camera, and get each frame at the same moment. Equal for tasks of one kind.
  std::uint32_t feed(std::size_t task) const { return feed_of_[task]; }
  std::size_t kinds() const { return cuts_.size(); }
  // The ways with which a request that meets no other is in time, but for those that another beats at every place: the cuts on
  // each of the task's paths and then, for a heavy task, sets of replicas.
  const std::vector<Cut>& cuts(std::size_t task) const { return cuts_[kind_of_[task]]; }
  const std::vector<Cut>& cuts_of_kind(std::uint32_t kind) const { return cuts_[kind]; }
  // The numbers of those that are worth searching (useful_cuts.h), rising.
  const std::vector<std::uint32_t>& useful_cuts(std::size_t task) const { return families_[family(task)].useful; }
  // The same for equal tasks on equal machines.
  std::uint32_t family(std::size_t task) const { return family_of_[kind_of_[task]]; }
  // Whether all tasks of the family have this cut under this number, which is not so for one that with_routes() has added.
  bool is_family_cut(std::size_t task, std::uint32_t cut) const { return cut < families_[family(task)].cuts; }
  // The part of a place's time that these visits take, without the margin.
  double load_of(const Visit& visit) const { return visit.busy_s * visit.rate_hz / capacity(visit.place); }
  // The sum of that over the servers of a cut.
  double server_load(const Cut& cut) const;
  // The busy part of its busiest place, on an idle site.
  double peak_load(const Cut& cut) const;
  // Whether one of the task's cuts takes only the default path of each source.
  bool is_default(std::size_t task, const Cut& cut) const {
    return default_placement(fleet_, profiles_, fleet_.tasks[task], cut.blocks) == cut.routes;
  }
  // The number among cuts() of exactly this placement, which is added if need be and may be one that is late. Nothing: it is not
  // valid on this cluster, its nodes lack the memory, or tiles rule it out.
  std::optional<std::uint32_t> with_routes(std::size_t task, const TaskPlacement& routes);
  // Gives the task the kind of its present rate and model. Kinds keep their numbers.
  void update(std::size_t task);

 private:
  // Of one route, without the rates.
  struct RouteDemand {
    StreamDemand stream;
    std::vector<SegmentMemory> memory;
    std::map<std::uint32_t, double> joules = {};  // of one request, by node with a power budget
  };
  struct Family {
    std::size_t cuts = 0;
    std::vector<std::uint32_t> useful;
  };
  std::vector<Cut> cuts_in_time(const FleetTask& task);
  void add_cuts(const FleetTask& task, const std::string& variant, bool is_exclusive, std::vector<Cut>& cuts);
  void add_replicas(const FleetTask& task, std::vector<Cut>& cuts);
  void add_mixes(const FleetTask& task, std::vector<Cut>& cuts);
  std::optional<Cut> cut(const FleetTask& task, TaskPlacement routes);
  // REQUIRES: each route has a demand.
  std::vector<PowerDraw> power_on(const FleetTask& task, const TaskPlacement& routes);
  // Nothing where the nodes lack the memory.
  const std::optional<RouteDemand>& demand_on(const FleetTask& task, TaskRoute route);

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  std::vector<double> workers_;           // by node
  std::vector<double> capacity_w_;        // by node
  std::optional<SiteUse> reserved_;       // by tasks in tiles, if there are any
  std::vector<std::uint32_t> kind_of_;    // by task
  std::vector<std::uint32_t> feed_of_;    // by task
  std::vector<std::vector<Cut>> cuts_;    // by kind
  std::vector<std::uint32_t> family_of_;  // by kind
  std::vector<Family> families_;
  // By what the task asks, whether it has no cuts, whether it follows a task in tiles, and its feed.
  std::map<std::tuple<TaskKind, bool, bool, std::uint32_t>, std::uint32_t> kind_numbers_;
  std::map<std::vector<double>, std::uint32_t> family_numbers_;  // by signature
  std::map<std::tuple<std::size_t, camera::FrameFormat, std::size_t, TaskRoute, std::string, double, double, Millis>,
           std::optional<RouteDemand>>
      known_;
  std::map<std::tuple<std::size_t, std::uint32_t, std::uint32_t>, std::uint32_t> segments_;  // model, first and last block
};

}  // namespace tideline::fleet
