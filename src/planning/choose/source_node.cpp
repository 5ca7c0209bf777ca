#include "planning/choose/source_node.h"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "core/base/suggest.h"
#include "core/base/text.h"
#include "core/platform/own_address.h"
#include "models/load/config_lookup.h"
#include "planning/cluster/routes.h"
#include "planning/plan/plan.h"

namespace tideline {
namespace {

// A look at a pipe would take its content from the actual reader.
bool is_readable_twice(const std::string& path) {
  std::error_code ignored;
  return path != "-" && std::filesystem::is_regular_file(path, ignored);
}

bool may_have_noise(const SourceQuery& query) {
  if (!query.config.empty()) return !is_readable_twice(query.config) || configures_noise(query.config);
  return !query.model.empty() && !check_noise_is_used(query.model, "");
}

// The only node of the first one's tier on this host, unless the first one's requests may pass it.
std::optional<std::size_t> gateway_on_this_host(const Cluster& cluster) {
  std::vector<std::size_t> own;
  for (std::size_t node = 0; node < cluster.nodes.size(); ++node)
    if (cluster.nodes[node].tier == cluster.nodes.front().tier && is_own_host(cluster.nodes[node].host)) own.push_back(node);
  if (own.size() != 1 || std::ranges::count(cluster.links, static_cast<NodeId>(own.front()), &Link::from) == 0)
    return std::nullopt;
  if (reached_from_source(cluster)[own.front()]) return std::nullopt;
  return own.front();
}

// Whether results can go to the file's `result_to` if requests start at `gateway` instead of the first node.
bool can_deliver(Cluster cluster, std::size_t gateway) {
  if (!ResultTo{cluster.result_to}.is_node()) return true;
  const std::size_t destination = node_index(cluster, cluster.result_to);
  cluster.source = static_cast<NodeId>(gateway);
  return destination != 0 && reached_from_source(cluster)[destination];
}

SourcedCluster starting_at(Cluster cluster, std::size_t node, std::string_view why) {
  cluster.source = static_cast<NodeId>(node);
  std::string note = fmt::format("requests start at '{}'{}", cluster.nodes[node].name, why);
  return {.cluster = std::move(cluster), .note = std::move(note)};
}

Result<SourcedCluster> starting_at_named(Cluster cluster, const std::string& name) {
  const std::size_t node = node_index(cluster, name);
  cluster.has_implicit_cloud_source = false;
  if (node < cluster.nodes.size()) return starting_at(std::move(cluster), node, "");
  std::vector<std::string_view> names;
  names.reserve(cluster.nodes.size());
  for (const Node& each : cluster.nodes) names.push_back(each.name);
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("--source: the cluster has no node '{}'{}", printable(name), instead_of(name, names))};
}

}  // namespace

Result<SourcedCluster> choose_source(ClusterFile file, const SourceQuery& query) {
  Cluster& cluster = file.cluster;
  if (!query.name.empty()) return starting_at_named(std::move(cluster), query.name);
  const auto stated = static_cast<std::size_t>(cluster.source);
  if (file.sets_source || is_own_host(cluster.nodes.front().host)) return starting_at(std::move(cluster), stated, "");
  const std::optional<std::size_t> own = gateway_on_this_host(cluster);
  if (own && query.prefers_this_host && can_deliver(cluster, *own) && !may_have_noise(query))
    return starting_at(std::move(cluster), *own, ", the node on this host");
  if (!own && count_gateways(cluster) == 1) return starting_at(std::move(cluster), stated, "");
  const std::string why =
      own ? fmt::format(", the file's first node; the node on this host is --source {}", cluster.nodes[*own].name)
          : ", the file's first node, whose address is not this host's; --source chooses another";
  SourcedCluster first = starting_at(std::move(cluster), stated, why);
  first.is_doubtful = true;
  return first;
}

Result<SourcedCluster> read_with_source(const std::string& path, const SourceQuery& query) {
  TIDELINE_TRY(ClusterFile file, read_cluster_file(path));
  return choose_source(std::move(file), query);
}

std::vector<bool> reached_from_source(const Cluster& cluster) {
  std::vector<bool> reached(cluster.nodes.size(), true);
  if (const auto routes = routes_of(cluster))
    for (const NodeId node : unreached_nodes(cluster, *routes)) reached[static_cast<std::size_t>(node)] = false;
  return reached;
}

std::size_t count_gateways(const Cluster& cluster) {
  const std::vector<bool> reached = reached_from_source(cluster);
  const Tier tier = cluster.nodes[static_cast<std::size_t>(cluster.source)].tier;
  std::set<NodeId> servers, gateways{cluster.source};
  for (const Link& link : cluster.links)
    if (link.from == cluster.source && cluster.nodes[static_cast<std::size_t>(link.to)].tier > tier) servers.insert(link.to);
  for (const Link& link : cluster.links) {
    const auto from = static_cast<std::size_t>(link.from);
    // A node that the source reaches may be just the next hop of a chain.
    const bool shares_server = reached[from] ? servers.contains(link.to) : reached[static_cast<std::size_t>(link.to)];
    if (cluster.nodes[from].tier == tier && shares_server) gateways.insert(link.from);
  }
  return gateways.size();
}

}  // namespace tideline
