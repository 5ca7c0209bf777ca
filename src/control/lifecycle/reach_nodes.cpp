#include "control/lifecycle/reach_nodes.h"

#include "net/access/node_access.h"
#include "net/client/client.h"

namespace tideline {

Status reach_all_nodes(const TaskSpec& task, const NodeAccess& access, const CancelToken& cancel) {
  constexpr std::chrono::seconds kNodeTimeout{3};
  TIDELINE_TRY(const SourcedCluster sourced, read_with_source(task.cluster, source_query_of(task)));
  const Cluster& cluster = sourced.cluster;
  const std::vector<bool> reached = reached_from_source(cluster);
  const auto transport = make_node_transport(access);
  ClusterClient client(*transport, cluster, kNodeTimeout);
  for (std::size_t node = 0; node < cluster.nodes.size() && !cancel.cancelled(); ++node) {
    if (!reached[node] || client.peer(node, {deadline_in(kNodeTimeout), cancel})) continue;
    // It may be reachable through other nodes only.
    if (const auto status = client.status(node, {deadline_in(kNodeTimeout), cancel}); !status) return status.error();
  }
  return {};
}

}  // namespace tideline
