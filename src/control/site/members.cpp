#include "control/site/members.h"

#include <algorithm>
#include <map>

#include <fmt/format.h>

#include "control/site/yaml_lists.h"
#include "core/base/error_reason.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "core/yaml_edit/yaml_edit.h"
#include "net/access/node_access.h"
#include "net/authority/signing.h"
#include "net/health/survey.h"
#include "planning/cluster/cluster.h"
#include "planning/cluster/monthly_budget.h"

namespace tideline::site {
namespace {

// Succeeds if a node responds at `address` with a valid certificate of that name.
Status authenticate_node(const std::shared_ptr<trust::Credentials>& credentials, const std::string& name, const Address& address,
                         const CancelToken& cancel) {
  Cluster alone;
  Node& node = alone.nodes.emplace_back();
  node.name = name;
  node.host = address.host;
  node.port = address.port;
  const Survey survey = survey_cluster(*make_node_transport({credentials}), alone, SurveyScope::kNodes, cancel);
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  return survey.nodes.front().reply ? Status() : survey.error(alone, 0);
}

// Of the entries of `list` that have all these values. The parsed cluster has its links in another order than the file.
Result<std::vector<std::size_t>> positions_in(const std::string& text, const std::string& file, std::string_view list,
                                              const std::map<std::string, std::string>& values) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(text, file));
  TIDELINE_TRY(YamlMap cluster, root.map());
  const auto entries = cluster.optional(list).list();
  std::vector<std::size_t> positions;
  for (std::size_t i = 0; entries && i < entries->size(); ++i) {
    TIDELINE_TRY(YamlMap entry, (*entries)[i].map());
    const auto has_value = [&](const auto& wanted) {
      const auto value = entry.optional(wanted.first).text();
      return value && *value == wanted.second;
    };
    if (std::ranges::all_of(values, has_value)) positions.push_back(i);
  }
  return positions;
}

}  // namespace

Result<std::string> with_member_budget(const std::string& text, const std::string& file, const std::string& own_node,
                                       const std::string& name, Bytes bytes) {
  TIDELINE_TRY(const auto links, positions_in(text, file, "links", {{"from", own_node}, {"to", name}}));
  if (links.empty())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--monthly: the cluster file has no link from '{}' to '{}'", own_node, name)};
  TIDELINE_TRY(std::string edited, edit_yaml(text, file, {"links", std::to_string(links.front()), "monthly"},
                                             bytes > 0 ? std::optional(monthly_text(bytes)) : std::nullopt));
  TIDELINE_CHECK_OK(parse_cluster(edited, file));
  return edited;
}

Result<std::string> without_member(std::string text, const std::string& file, const std::string& name) {
  for (const auto& [list, key] : {std::pair{"links", "from"}, {"links", "to"}, {"nodes", "name"}}) {
    TIDELINE_TRY(auto positions, positions_in(text, file, list, {{key, name}}));
    for (; !positions.empty(); positions.pop_back()) {
      TIDELINE_TRY(text, remove_entry(text, list, positions.back()));
    }
  }
  TIDELINE_CHECK_OK(parse_cluster(text, file));
  return text;
}

Status check_member(const std::string& cluster_file, const trust::Identity& holder) {
  if (holder.role != trust::Role::kNode) return {};
  TIDELINE_TRY(const Cluster cluster, load_cluster(cluster_file));
  if (node_index(cluster, holder.name) < cluster.nodes.size()) return {};
  return Error{ErrorCode::kUnauthenticated,
               fmt::format("'{}' is not a node of this site; ask for a new token from `tideline fleet invite`", holder.name)};
}

Status move_member(const std::shared_ptr<trust::Credentials>& credentials, const std::string& cluster_file,
                   const std::string& name, const Address& address, const CancelToken& cancel) {
  TIDELINE_CHECK_OK(authenticate_node(credentials, name, address, cancel));
  TIDELINE_TRY(std::string text, read_file(cluster_file, limits::kYamlFileBytesMax));
  TIDELINE_TRY(const Cluster cluster, parse_cluster(text, cluster_file));
  const std::size_t index = node_index(cluster, name);
  if (index == cluster.nodes.size()) return Error{ErrorCode::kNotFound, fmt::format("the cluster file has no node '{}'", name)};
  TIDELINE_TRY(text, edit_yaml(text, cluster_file, {"nodes", std::to_string(index), "address"}, yaml_string(to_string(address))));
  TIDELINE_CHECK_OK(parse_cluster(text, cluster_file));
  return write_private_file(cluster_file, text);
}

Result<bool> follow_member(const std::shared_ptr<trust::Credentials>& credentials, const std::string& cluster_file,
                           const std::string& name, const std::string& host, const CancelToken& cancel) {
  TIDELINE_TRY(const Cluster cluster, load_cluster(cluster_file));
  const std::size_t index = node_index(cluster, name);
  if (index == cluster.nodes.size()) return false;
  const Address stored{cluster.nodes[index].host, cluster.nodes[index].port}, seen{host, stored.port};
  if (stored == seen || !authority::is_ip_address(stored.host) || is_loopback(stored) != is_loopback(seen)) return false;
  // Behind NAT, or with several interfaces, a node connects from another address than the one that it is called at.
  const Status there = authenticate_node(credentials, name, stored, cancel);
  if (there || there.error().reason == ErrorReason::kOtherVersion) return false;
  TIDELINE_CHECK_OK(move_member(credentials, cluster_file, name, seen, cancel));
  log(LogLevel::kWarning, fmt::format("node '{}' has moved from {} to {}", name, to_string(stored), to_string(seen)));
  return true;
}

}  // namespace tideline::site
