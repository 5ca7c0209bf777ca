// Which node has refused a plan because it lacks a feature, so that the next plan can leave it out. Pure.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "core/base/error_phrases.h"
#include "planning/cluster/cluster.h"

namespace tideline {

inline std::optional<std::size_t> too_old_node(const Error& error, const Cluster& cluster) {
  std::vector<std::string> names;
  for (const Node& node : cluster.nodes) names.push_back(node.name);
  return too_old_among(error, names);
}

}  // namespace tideline
