// A survey: one status request to each node of a cluster, directly or through the nodes before it. Nodes are asked concurrently,
// so the time grows with the length of the routes and hardly with the number of dead nodes. Stateless; thread-safe.
//
//   const Survey survey = survey_cluster(*transport, cluster, SurveyScope::kNodes, cancel);
//   if (!survey.nodes[0].reply) return survey.error(cluster, 0);
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "net/transport/transport.h"
#include "net/trust/identity.h"
#include "net/wire/messages.h"
#include "planning/cluster/cluster.h"

namespace tideline {

struct NodeReply {
  wire::NodeStatus status;
  // This machine's wall clock before the request and after the response. The node read its own clock in between.
  std::int64_t sent_unix_ms = 0;
  std::int64_t received_unix_ms = 0;
  // Only of a direct connection: what its certificate says.
  std::optional<trust::Identity> identity = {};
};

struct SurveyedNode {
  std::optional<NodeReply> reply = {};
  std::vector<std::size_t> route = {};     // the links that the reply came over, from the first on; empty: a direct connection
  std::optional<Error> direct_error = {};  // none also if no direct connection was tried
  // Without a reply: the silent node before it, if that is why no link to it could be tried.
  std::optional<std::size_t> hidden_by = {};
};

struct SurveyedLink {
  bool is_tried = false;
  std::optional<Error> error = {};  // of a status request over it
};

struct Survey {
  std::vector<SurveyedNode> nodes;  // as in the cluster
  std::vector<SurveyedLink> links;
  // Why a node has no reply: the error of a link to it, or else that of the direct connection.
  Error error(const Cluster& cluster, std::size_t node) const;
};

enum class SurveyScope {
  kNodes,  // each node until it responds: over its links, as requests travel, and then at its own address
  kPaths,  // each node at its own address, and each link from the node at its start
};

// After `cancel` the result is incomplete.
Survey survey_cluster(Transport& transport, const Cluster& cluster, SurveyScope scope, const CancelToken& cancel);

}  // namespace tideline
