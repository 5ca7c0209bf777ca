#include "planning/fleet/plan_report.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <tuple>

#include <fmt/format.h>

#include "planning/fleet/all_cores.h"
#include "planning/fleet/request_cost.h"
#include "planning/fleet/site_policies.h"
#include "planning/fleet/task_budget.h"
#include "planning/plan/image_cuts.h"

namespace tideline::fleet {
namespace {

// What a task has of its gateway and uplink over what its requests take, where there is so much.
constexpr double kPeriodicRoom = 1.25;
constexpr double kRandomRoom = 4;
// The same of a server, and of a link between gateways that it only passes.
constexpr double kServerRoom = 1.25;
constexpr double kServerRoomSteps = 20;
constexpr double kMbitPerByte = 8e-6;

// The part of a task's plan that is the same in all latency models.
class TaskReport {
 public:
  TaskReport(const Fleet& fleet, const FleetProfiles& profiles) : fleet_(fleet), profiles_(profiles) {}

  // Its shares name their nodes, and reserve only the mean of the server.
  Result<FleetTaskPlan> admitted(const FleetTask& task, const TaskPlacement& routes) {
    const Profile& profile = *profiles_.of[on_route(fleet_, task, routes.front()).model][routes.front().server];
    FleetTaskPlan plan{.admitted = true, .blocks = routes.front().blocks, .routes = routes};
    plan.cut = cut_name(profile, plan.blocks);
    plan.variant = fleet_.models[task.model].variant;
    const auto add_node = [&](std::size_t node) {
      if (std::find(plan.nodes.begin(), plan.nodes.end(), node) == plan.nodes.end()) plan.nodes.push_back(node);
    };
    for (const TaskRoute& route : routes) {
      const SitePath way = path_of(fleet_.cluster, task, route).value();
      const FleetTask own = on_route(fleet_, task, route);
      const double server_cores =
          rate_on(task, routes, route) / kMsPerSecond * with_handling_ms(worker_times(fleet_, profiles_, task, route).server_ms);
      plan.cloud_cores += server_cores;
      const std::string codec = crossing_of(fleet_, profiles_, own, way, route.blocks).codec;
      if (plan.codec == "raw" || is_image_codec(codec)) plan.codec = codec;
      plan.shares.push_back({.gateway = way.gateway, .uplink = way.uplink, .server_cores = server_cores});
      if (route.blocks > 0) add_node(route.gateway);
      add_node(route.server);
      TIDELINE_TRY(const Millis time, alone_once(task, route));
      plan.predicted = std::max(plan.predicted.value_or(Millis(0)), time);
    }
    if (task.frames.is_on_node() && video_bytes(task) > 0) plan.carriages = carriages_of(task, routes.front());
    return plan;
  }

 private:
  // Tasks of one group ask the same.
  Result<Millis> alone_once(const FleetTask& task, const TaskRoute& route) {
    const auto key =
        std::tuple(task.model, task.camera.format, task.sources[route.source].node, route, codec_key(task), task.tolerance,
                   video_bytes(task), may_take_all_cores(fleet_, profiles_, task, route) ? task.time_left() : Millis(0));
    if (const auto known = alone_.find(key); known != alone_.end()) return known->second;
    TIDELINE_TRY(const Millis time, alone(fleet_, profiles_, task, route));
    return alone_[key] = time;
  }

  // From the route's gateway to its server, or the first that it could have: as video, as JPEGs, and the quickest as tensors.
  std::vector<FleetCarriage> carriages_of(const FleetTask& task, const TaskRoute& taken) const {
    const std::vector<SitePath> paths = measured_paths_of(fleet_, profiles_, task, taken.source);
    const auto way = std::ranges::find_if(paths, [&](const SitePath& path) {
      return path.gateway == taken.gateway && path.uplink != SitePath::kNoLink &&
             (path.cloud == taken.server || taken.server == taken.gateway);
    });
    if (way == paths.end()) return {};
    const Profile& profile = *profiles_.of_task(task)[way->cloud];
    const auto count = static_cast<std::uint32_t>(profile.blocks.size());
    std::vector<FleetCarriage> list;
    const auto add = [&](const FleetTask& as, std::string what, double bytes, std::uint32_t blocks) {
      const auto route = route_on(profiles_, task, taken.source, *way, blocks, count);
      if (!route || route->blocks != blocks) return;
      // No memory for it is no way.
      if (const auto time = alone(fleet_, profiles_, as, *route))
        list.push_back({std::move(what), cut_name(profile, blocks), bytes, *time});
    };
    if (const PictureForm form = picture_form(task, profile); form.codec != "raw") add(task, form.codec, form.bytes, 0);
    FleetTask as_jpegs = task;
    as_jpegs.frames = {};
    add(as_jpegs, "jpeg", static_cast<double>(profile.cuts.front().bytes), 0);
    const std::size_t files = list.size();
    for (std::uint32_t k = 1; k < count && way->gateway_computes; ++k) {
      add(task, "tensors", crossing_of(fleet_, profiles_, task, *way, k).bytes, k);
      if (list.size() == files + 2) {
        if (list.back().predicted < list[files].predicted) std::swap(list[files], list.back());
        list.pop_back();
      }
    }
    return list;
  }

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  std::map<std::tuple<std::size_t, camera::FrameFormat, std::size_t, TaskRoute, std::string, double, double, Millis>, Millis>
      alone_;
};

// What the tasks of a plan reserve of each link and node.
class Reservations {
 public:
  explicit Reservations(const Cluster& cluster)
      : cluster_(cluster), mbit_s_(cluster.links.size()), cores_(cluster.nodes.size()) {}

  void add(const FleetTask& task, const FleetTaskPlan& plan) {
    for (std::size_t r = 0; r < plan.routes.size(); ++r) {
      const FleetShare& share = plan.shares[r];
      const std::size_t access = link_between(cluster_, task.sources[plan.routes[r].source].node, share.gateway);
      if (access != SitePath::kNoLink) mbit_s_[access] += share.access_mbit_s;
      if (share.uplink != SitePath::kNoLink) mbit_s_[share.uplink] += share.mbit_s;
      cores_[share.gateway] += share.cores;
    }
  }
  void add_decoding(const FleetTask& task) {
    for (const auto& [node, cores] : task.camera.decoding) cores_[node] += cores;
  }
  // Servers are listed with their mean.
  void add_servers(const FleetTaskPlan& plan) {
    for (std::size_t r = 0; r < plan.routes.size(); ++r) cores_[plan.routes[r].server] += plan.shares[r].server_cores;
  }

  // Each gateway after its uplinks, then the other nodes that compute.
  template <class Workers>
  std::vector<FleetResource> resources(const std::map<std::size_t, std::set<std::size_t>>& uplinks,
                                       const Workers& workers) const {
    std::vector<FleetResource> all;
    const auto add_node = [&](std::size_t node) {
      all.push_back({false, node, cluster_.nodes[node].name, workers(node), cores_[node], 0});
    };
    for (const auto& [gateway, links] : uplinks) {
      for (const std::size_t link : links)
        all.push_back({true, link, link_name(cluster_, link), kMbitPerByte * cluster_.links[link].bytes_per_s, mbit_s_[link], 0});
      if (cluster_.nodes[gateway].tier != Tier::kDevice || cores_[gateway] > 0) add_node(gateway);
    }
    for (std::size_t node = 0; node < cores_.size(); ++node)
      if (cores_[node] > 0 && !uplinks.contains(node)) add_node(node);
    return all;
  }

 private:
  const Cluster& cluster_;
  std::vector<double> mbit_s_;  // by link
  std::vector<double> cores_;   // by node
};

// The shares of the queueing model: what a task's requests take, and of what is left as much again as others have of it. That
// decides who goes first when a task sends more than it has declared.
class QueueingShares {
 public:
  QueueingShares(const Fleet& fleet, const FleetProfiles& profiles, const Demands& demands,
                 const std::vector<TaskVerdict>& verdicts)
      : fleet_(fleet), profiles_(profiles), demands_(demands), loads_(demands.places()) {
    for (std::size_t j = 0; j < verdicts.size(); ++j) {
      if (!verdicts[j].cut) continue;
      for (const auto& [node, cores] : fleet.tasks[j].camera.decoding)
        loads_[node] += cores / demands.capacity(static_cast<std::uint32_t>(node));
      for (const StreamDemand& stream : demands.cuts(j)[*verdicts[j].cut].streams)
        for (const Visit& visit : stream.visits) loads_[visit.place] += demands.load_of(visit);
    }
  }

  void reserve(const FleetTask& task, const Cut& cut, std::vector<FleetShare>& shares) const {
    const double most = fleet_.periodic ? kPeriodicRoom : kRandomRoom;
    for (std::size_t r = 0; r < shares.size(); ++r) {
      const TaskRoute& route = cut.routes[r];
      const SitePath way = path_of(fleet_.cluster, task, route).value();
      const double rate_hz = task.rate_hz / spacing_of(cut.routes, route);
      const FleetTask own = on_route(fleet_, task, route);
      FleetShare& share = shares[r];
      share.cores = room(route.gateway, most) * rate_hz *
                    with_handling_ms(worker_times(fleet_, profiles_, task, route).gateway_ms) / kMsPerSecond;
      share.server_cores *= server_room(route.server);
      if (!fleet_.periodic) share.burst_requests = random_burst(cut.streams[r], route);
      if (way.uplink != SitePath::kNoLink)
        share.mbit_s = room(demands_.up(way.uplink), most) * rate_hz * kMbitPerByte * sparse_factor(task, route, rate_hz) *
                       crossing_of(fleet_, profiles_, own, way, route.blocks).bytes;
      if (way.access == SitePath::kNoLink) continue;
      // A device's tasks divide the whole of its link.
      const bool is_device = fleet_.cluster.nodes[task.sources[route.source].node].tier == Tier::kDevice;
      for (const Visit& visit : cut.streams[r].visits)
        if (visit.place == demands_.up(way.access))
          share.access_mbit_s = (is_device ? 1 / loads_[visit.place] : room(visit.place, kServerRoom)) * visit.busy_s *
                                visit.rate_hz * kMbitPerByte * fleet_.cluster.links[way.access].bytes_per_s;
    }
  }

 private:
  // A request beyond its share loses its place in the deadline order. A share of r times a Poisson source's rate is an M/D/1
  // queue, in which one request in a thousand finds more than about 4.2 / ln(r) others.
  double random_burst(const StreamDemand& stream, const TaskRoute& route) const {
    double least = kRandomRoom;
    for (const Visit& visit : stream.visits) {
      const bool is_servers = visit.place == route.server && route.server != route.gateway;
      least = std::min(least, is_servers ? server_room(visit.place) : room(visit.place, kRandomRoom));
    }
    return std::ceil(4.2 / std::log(std::max(least, 1.02)));
  }

  // In steps, so that most arrivals leave the shares of the server's other tasks as they are. Admission keeps the margin free.
  double server_room(std::size_t node) const {
    const double stepped = std::floor(room(node, kServerRoom) * kServerRoomSteps) / kServerRoomSteps;
    return std::max(stepped, room(node, std::min(kServerRoom, fleet_.profile_margin)));
  }

  double room(std::size_t place, double most) const { return std::min(most, 1 / std::max(loads_[place], 1e-9)); }

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  const Demands& demands_;
  std::vector<double> loads_;  // by place, of its capacity
};

// By gateway, those that tasks could use.
std::map<std::size_t, std::set<std::size_t>> uplinks_of(const Fleet& fleet, const FleetProfiles& profiles,
                                                        const Demands& demands) {
  std::map<std::size_t, std::set<std::size_t>> uplinks;
  std::vector<bool> is_listed(demands.kinds());
  for (std::size_t j = 0; j < fleet.tasks.size(); ++j) {
    if (is_listed[demands.kind(j)]) continue;
    is_listed[demands.kind(j)] = true;
    for (std::size_t i = 0; i < fleet.tasks[j].sources.size(); ++i)
      for (const SitePath& path : measured_paths_of(fleet, profiles, fleet.tasks[j], i)) {
        std::set<std::size_t>& links = uplinks[path.gateway];
        if (path.uplink != SitePath::kNoLink) links.insert(path.uplink);
      }
  }
  return uplinks;
}

FleetTaskPlan refused_by_schedule(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlanOptions& options,
                                  const SiteSchedule& schedule, const Shortages& shortages, std::size_t j) {
  FleetTaskPlan plan;
  const FleetTask& task = fleet.tasks[j];
  if (schedule.choices_of[j] == SiteSchedule::kNoChoice) {
    plan.why = fmt::format("no cut meets the deadline of {} under this latency model", format_millis(task.deadline));
    return plan;
  }
  const Shortage shortage = shortages.of(j);
  const std::size_t gateway = site_path_of(fleet.cluster, task.sources.front().node)->gateway;
  plan.needs = shortage.needs;
  plan.why = shortage.needs.empty() ? fmt::format("policy '{}' found no capacity left for it", options.policy)
                                    : why_refused(shortage.needs, cut_name(*profiles.of[task.model][gateway], shortage.blocks));
  return plan;
}

}  // namespace

Result<FleetPlan> plan_report(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlanOptions& options,
                              const Demands& demands, const std::vector<TaskVerdict>& verdicts) {
  FleetPlan plan{.policy = options.policy, .model = options.model};
  TaskReport report(fleet, profiles);
  const QueueingShares shares(fleet, profiles, demands, verdicts);
  Reservations reserved(fleet.cluster);
  for (std::size_t j = 0; j < fleet.tasks.size(); ++j) {
    FleetTaskPlan& task = plan.tasks.emplace_back();
    if (!verdicts[j].cut) {
      task.why = verdicts[j].why;
      task.needs = verdicts[j].needs;
      task.max_rate_hz = verdicts[j].max_rate_hz;
      continue;
    }
    const Cut& cut = demands.cuts(j)[*verdicts[j].cut];
    TIDELINE_TRY(task, report.admitted(fleet.tasks[j], cut.routes));
    task.bound = std::max(verdicts[j].bound, *task.predicted);
    reserved.add_servers(task);
    shares.reserve(fleet.tasks[j], cut, task.shares);
    reserved.add(fleet.tasks[j], task);
    reserved.add_decoding(fleet.tasks[j]);
  }
  plan.resources = reserved.resources(uplinks_of(fleet, profiles, demands),
                                      [&](std::size_t node) { return demands.capacity(static_cast<std::uint32_t>(node)); });
  return plan;
}

Result<FleetPlan> plan_report(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlanOptions& options,
                              const SiteInstance& site, const SiteSchedule& schedule) {
  FleetPlan plan{.policy = options.policy, .model = options.model};
  if (!SitePolicies(fleet, options).is_everywhere())
    plan.upper_bound = std::min(schedule.upper_bound, static_cast<double>(fleet.tasks.size()));
  TaskReport report(fleet, profiles);
  const Shortages shortages(fleet, site, schedule);
  Reservations reserved(fleet.cluster);
  for (std::size_t j = 0; j < fleet.tasks.size(); ++j) {
    const FleetTask& own = fleet.tasks[j];
    const schedule::Grant& grant = schedule.grants[j];
    FleetTaskPlan& task = plan.tasks.emplace_back();
    if (!grant.admitted) {
      task = refused_by_schedule(fleet, profiles, options, schedule, shortages, j);
      continue;
    }
    TIDELINE_TRY(task, report.admitted(own, default_placement(fleet, profiles, own, site.blocks_of(j, grant.layers)).value()));
    for (FleetShare& share : task.shares) {
      const double data_mb_s = own.rate_hz * picture_form(own, *profiles.of_task(own)[share.gateway]).bytes / 1e6;
      share.mbit_s = grant.mbit_s_per_mb * data_mb_s;
      share.cores = grant.gflop_s_per_mb * data_mb_s / kMsPerSecond;
    }
    reserved.add_servers(task);
    reserved.add(own, task);
  }
  std::map<std::size_t, std::set<std::size_t>> uplinks;
  for (std::size_t i = 0; i < site.gateways.size(); ++i) uplinks[site.gateways[i]] = {site.uplinks[i]};
  // These models have one processor at each node.
  plan.resources = reserved.resources(uplinks, [](std::size_t) { return 1.0; });
  set_prices(site, schedule.multipliers, plan);
  return plan;
}

void set_prices(const SiteInstance& site, const schedule::Multipliers& prices, FleetPlan& plan) {
  std::map<std::pair<bool, std::size_t>, double> of_whole;
  for (std::size_t i = 0; i < site.gateways.size(); ++i) {
    of_whole[{true, site.uplinks[i]}] = prices.bandwidth[i];
    of_whole[{false, site.gateways[i]}] = prices.compute[i];
  }
  for (FleetResource& resource : plan.resources)
    resource.price = of_whole[{resource.is_link, resource.index}] / resource.capacity;
}

}  // namespace tideline::fleet
