// How many concurrent runs a plan may count on at a node. Pure functions.
#pragma once

#include <algorithm>
#include <optional>

#include "planning/cluster/cluster.h"
#include "planning/profile/profile.h"

namespace tideline {

// The smaller of what the cluster file states and what the node has reported; 1 if neither is known.
inline int workers_of(const Node& node, std::optional<int> reported) {
  if (node.workers && reported) return std::min(*node.workers, *reported);
  return node.workers.value_or(reported.value_or(1));
}
inline int workers_of(const Node& node, const Profile& profile) { return workers_of(node, profile.workers); }

}  // namespace tideline
