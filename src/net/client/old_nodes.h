// Which node has refused a plan because it lacks a feature, so that the next plan can leave it out. Pure.
#pragma once

#include <cstddef>
#include <optional>
#include <string>

#include "core/base/result.h"
#include "planning/cluster/cluster.h"

namespace tideline {

// Released nodes have no error code for it, and those behind others show no capabilities. So this reads the message, in which
// install.cpp explains every such refusal: the node is the last one that is named before "too old".
inline std::optional<std::size_t> too_old_node(const Error& error, const Cluster& cluster) {
  const std::size_t end = error.message.find(" is too old");
  std::optional<std::size_t> found;
  std::size_t latest = 0;
  for (std::size_t node = 0; end != std::string::npos && node < cluster.nodes.size(); ++node)
    for (const std::string& name = cluster.nodes[node].name;
         const std::string& words : {"node '" + name + "'", "node " + name + ":"})
      if (const std::size_t at = error.message.rfind(words, end); at != std::string::npos && at >= latest) {
        latest = at;
        found = node;
      }
  return found;
}

}  // namespace tideline
