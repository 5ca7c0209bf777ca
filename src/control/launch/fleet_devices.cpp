#include "control/launch/fleet_devices.h"

#include <algorithm>
#include <set>
#include <vector>

#include <fmt/format.h>

#include "control/api/site_profiles.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/load/sample_picture.h"
#include "net/access/node_access.h"
#include "planning/choose/profile_file.h"
#include "planning/profile/profile.h"

namespace tideline::fleet {
namespace {

// By node of the cluster: how long it computes its part of the model; 0: nobody knows.
Result<std::vector<Millis>> measure_devices(const TaskCaller& caller, const Fleet& fleet, std::size_t model,
                                            const FleetGroup& group, bool is_local, double seconds) {
  std::set<std::size_t> devices;
  for (const FleetTask& task : fleet.tasks)
    if (task.model == model) devices.insert(task.devices.begin(), task.devices.end());
  const std::vector<std::size_t> nodes(devices.begin(), devices.end());
  TIDELINE_TRY(const LoadedModel loaded, load_camera_model(group.device, caller.control));
  const SiteProfileOptions options{.folder = profiles_folder(fleet.cluster_file), .time = Millis{seconds * 1e3}, .codecs = {}};
  const auto transport = make_node_transport(caller.access);
  TIDELINE_TRY(const std::vector<SiteProfile> found,
               is_local ? local_profiles(fleet.cluster, nodes, loaded, options, caller.control)
                        : site_profiles(fleet.cluster, nodes, group.device, loaded, *transport, options, caller.control));
  std::vector<Millis> busy(fleet.cluster.nodes.size(), Millis(0));
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (found[i].error) {
      caller.note(fmt::format("{}; its group continues without it until it responds", printable(found[i].error->message, 800)));
      continue;
    }
    TIDELINE_TRY(const Profile profile, read_profile_file(found[i].file));
    busy[nodes[i]] =
        fleet.cluster.nodes[nodes[i]].slowdown * segment_time(profile, 0, static_cast<std::uint32_t>(profile.blocks.size()) - 1);
  }
  return busy;
}

Millis round_trip(const Cluster& cluster, std::size_t from, std::size_t to) {
  const auto link = std::find_if(cluster.links.begin(), cluster.links.end(), [&](const Link& one) {
    return static_cast<std::size_t>(one.from) == from && static_cast<std::size_t>(one.to) == to;
  });
  return link == cluster.links.end() ? Millis(0) : link->rtt;
}

}  // namespace

Result<FleetGroups> take_groups(const TaskCaller& caller, Fleet& fleet, bool is_local, double seconds) {
  TIDELINE_TRY(FleetGroups groups, take_groups_apart(fleet, profiles_folder(fleet.cluster_file), caller.control));
  std::vector<double> load(fleet.cluster.nodes.size());
  for (const auto& [model, group] : groups) {
    TIDELINE_TRY(const std::vector<Millis> busy, measure_devices(caller, fleet, model, group, is_local, seconds));
    for (FleetTask& task : fleet.tasks) {
      if (task.model != model) continue;
      for (const std::size_t device : task.devices) {
        task.devices_take =
            std::max(task.devices_take, busy[device] + round_trip(fleet.cluster, task.sources.front().node, device));
        load[device] += busy[device].count() / 1e3 * task.rate_hz;
        if (load[device] > 1)
          return Error{ErrorCode::kInfeasible,
                       fmt::format("'{}' is overloaded: its part of task '{}' takes {} per request; lower the rate",
                                   fleet.cluster.nodes[device].name, task.name, format_millis(busy[device]))};
      }
      if (task.time_left().count() <= 0)
        return Error{ErrorCode::kInfeasible,
                     fmt::format("task '{}' has a deadline of {}, and its devices alone take {}: give it a longer deadline",
                                 task.name, format_millis(task.deadline), format_millis(task.devices_take))};
    }
  }
  return groups;
}

}  // namespace tideline::fleet
