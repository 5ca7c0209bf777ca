// ClusterFile: a cluster, and what its file leaves open. A value.
#pragma once

#include <string>

#include "core/base/result.h"
#include "planning/cluster/cluster.h"

namespace tideline {

struct ClusterFile {
  Cluster cluster;
  bool sets_source = false;  // by `source`, or as a chain of version 1
};

// As load_cluster(); "-" is standard input.
Result<ClusterFile> read_cluster_file(const std::string& path);

}  // namespace tideline
