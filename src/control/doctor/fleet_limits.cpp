#include "control/doctor/fleet_limits.h"

#include <set>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "planning/fleet/task_routes.h"

namespace tideline::doctor {
namespace {

// These allow for a switch, when a task has two plans installed. docs/reference/limits.md has them too.
constexpr std::size_t kConnectionsPerSource = 4;
constexpr std::size_t kNodeFilesPerConnection = 4;
constexpr std::size_t kCoordinatorFilesPerTask = 3, kCoordinatorFilesPerInput = 3, kCoordinatorFilesPerNode = 5;

struct NodeDemand {
  std::size_t streams = 0;
  std::size_t sources = 0;  // whose requests start, pass or end here
};

std::set<std::size_t> nodes_on_routes(const fleet::Fleet& fleet, const fleet::FleetPlan* plan, std::size_t task,
                                      std::size_t source) {
  std::set<std::size_t> nodes{fleet.tasks[task].sources[source].node};
  if (plan == nullptr) {
    for (const fleet::SitePath& path : fleet::paths_of(fleet, fleet.tasks[task], source))
      nodes.insert({path.gateway, path.cloud});
    return nodes;
  }
  const fleet::FleetTaskPlan& planned = plan->tasks[task];
  if (planned.routes.empty()) nodes.insert(planned.nodes.begin(), planned.nodes.end());
  for (const fleet::TaskRoute& route : planned.routes)
    if (route.source == source) nodes.insert({route.gateway, route.server});
  return nodes;
}

void check_node_limits(const std::string& node, const NodeDemand& demand, std::vector<Finding>& findings) {
  if (demand.streams > limits::kNodeConnectionsMax)
    findings.push_back({Severity::kFailed, Check::kSettings, node,
                        fmt::format("would read the sources of {} tasks, and a node reads at most {}", demand.streams,
                                    limits::kNodeConnectionsMax),
                        "move some sources to another node, or read many sensors in one task with a topic pattern"});
  const std::size_t connections = kConnectionsPerSource * demand.sources;
  if (connections > (demand.streams > 0 ? 2 : 1) * limits::kNodeConnectionsMax)
    findings.push_back({Severity::kNote, Check::kSettings, node,
                        fmt::format("needs up to {} connections for {} task sources", connections, demand.sources),
                        fmt::format("its default allows that if `ulimit -Hn` there is at least {}; otherwise raise "
                                    "`node --connections`",
                                    kNodeFilesPerConnection * connections)});
}

}  // namespace

std::vector<Finding> check_limits(const fleet::Fleet& fleet, const fleet::FleetPlan* plan, std::uint64_t open_files) {
  // Dividing the fleet changes all other needs.
  if (fleet.tasks.size() > limits::kCoordinatedTasksMax)
    return {{Severity::kFailed, Check::kSettings, std::string(kThisMachine),
             fmt::format("would coordinate {} tasks, and `fleet up` runs at most {}", fleet.tasks.size(),
                         limits::kCoordinatedTasksMax),
             "divide the site into several fleets"}};
  std::vector<NodeDemand> demands(fleet.cluster.nodes.size());
  std::size_t files = kCoordinatorFilesPerNode * demands.size();
  for (std::size_t i = 0; i < fleet.tasks.size(); ++i) {
    const fleet::FleetTask& task = fleet.tasks[i];
    if (plan != nullptr && !plan->tasks[i].admitted) continue;
    if (task.frames.kind != fleet::FrameOrigin::Kind::kModel && task.frames.kind != fleet::FrameOrigin::Kind::kCrops &&
        !task.frames.is_on_node())
      files += kCoordinatorFilesPerInput;
    for (std::size_t source = 0; source < task.sources.size(); ++source) {
      if (task.frames.is_on_node())
        ++demands[task.sources[source].node].streams;
      else
        files += kCoordinatorFilesPerTask;
      for (const std::size_t node : nodes_on_routes(fleet, plan, i, source)) ++demands[node].sources;
    }
  }
  std::vector<Finding> findings;
  // The last eighth is reserved for sinks and state.
  if (const std::size_t needed = files + files / 7; needed > open_files)
    findings.push_back({Severity::kWarning, Check::kSettings, std::string(kThisMachine),
                        fmt::format("allows {} open files, and the coordinator needs about {}", open_files, needed),
                        "raise the hard limit with `ulimit -n` or LimitNOFILE="});
  for (std::size_t node = 0; node < demands.size(); ++node)
    check_node_limits(fleet.cluster.nodes[node].name, demands[node], findings);
  return findings;
}

}  // namespace tideline::doctor
