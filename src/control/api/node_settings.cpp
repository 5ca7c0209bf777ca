#include "control/api/node_settings.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/device.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "net/client/client.h"
#include "planning/choose/profile_file.h"
#include "planning/cost/workers.h"
#include "planning/profile/profile.h"

namespace tideline {
namespace {

constexpr std::chrono::seconds kEngineQueryTimeout{5};

}  // namespace

std::vector<Error> setting_mismatches(const Node& stated, const wire::NodeStatus& running) {
  std::vector<Error> mismatches;
  const auto add = [&](const std::string& cause, const std::string& fix) {
    mismatches.push_back(with_fix({.code = ErrorCode::kInvalidArgument, .message = cause, .node = stated.name}, fix));
  };
  const auto add_option = [&](std::string_view key, const auto& has, const auto& says) {
    add(fmt::format("node '{0}' runs with --{1} {2}, but the cluster file says {1}: {3}", stated.name, key, has, says),
        fmt::format("start it with --{} {}, or change the file", key, says));
  };
  if (!stated.omits_threads && std::cmp_not_equal(stated.threads, running.threads))
    add_option("threads", running.threads, stated.threads);
  if (stated.workers && std::cmp_not_equal(*stated.workers, running.workers))
    add_option("workers", running.workers, *stated.workers);
  if (const std::string device = device_of_engine(running.engine); !stated.device.empty() && stated.device != device)
    add_option("device", device, stated.device);
  // Profiles are measured without it.
  if (running.slowdown > 1 && running.slowdown != stated.slowdown)
    add(fmt::format("node '{}' runs with --slowdown {}, but plans assume {}", stated.name, running.slowdown, stated.slowdown),
        fmt::format("write slowdown: {} in the cluster file", running.slowdown));
  return mismatches;
}

std::vector<std::string> accelerated_nodes(const Cluster& cluster, Transport& transport, const Plan* plan,
                                           const CancelToken& cancel) {
  const auto computes = [&](const std::string& name) {
    if (plan == nullptr || (plan->tiling && plan->tiling->nodes.empty())) return true;
    if (plan->tiling && std::ranges::count(plan->tiling->nodes, name) > 0) return true;
    return std::ranges::count(plan->segments, name, &PlanSegment::node) > 0;
  };
  ClusterClient client(transport, cluster);
  std::vector<std::string> found;
  for (std::size_t i = 0; i < cluster.nodes.size(); ++i) {
    if (!computes(cluster.nodes[i].name)) continue;
    const auto status = client.status(i, {deadline_in(kEngineQueryTimeout), cancel});
    if (status && device_of_engine(status->engine) != "cpu")
      found.push_back(fmt::format("{}: {}", cluster.nodes[i].name, printable(status->engine, 200)));
  }
  return found;
}

Status record_workers(const std::string& profile_file, const Node& stated, const wire::NodeStatus& running) {
  TIDELINE_TRY(Profile profile, read_profile_file(profile_file));
  const auto workers = static_cast<int>(running.workers);
  if (profile.workers == workers || (!profile.workers && workers == 1 && workers_of(stated, profile) == 1)) return {};
  profile.workers = workers;
  return write_file_atomic(profile_file, write_profile(profile));
}

}  // namespace tideline
