// The node at which the requests of one model start, so that one cluster file serves all gateways
// (docs/guides/clusters.md#the-source). Thread-safe; contacts no node and resolves no name.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "planning/cluster/cluster_file.h"

namespace tideline {

struct SourceQuery {
  std::string name = {};  // of --source
  // Whether this host's gateway may replace the first node: in a service with no placement by hand and no privacy setting.
  bool prefers_this_host = false;
  // Their noise is a privacy setting too.
  std::string model = {};
  std::string config = {};
};

struct SourcedCluster {
  Cluster cluster;
  std::string note = {};     // where requests start, and why
  bool is_doubtful = false;  // nobody has named the source, and it is one of several gateways, on another host
};

// kInvalidArgument for a name that no node has.
Result<SourcedCluster> choose_source(ClusterFile file, const SourceQuery& query);
// The same after read_cluster_file().
Result<SourcedCluster> read_with_source(const std::string& path, const SourceQuery& query);

// By node: whether links lead there from the source.
std::vector<bool> reached_from_source(const Cluster& cluster);
// How many nodes of the source's tier, itself included, have a link to a server that it uses.
std::size_t count_gateways(const Cluster& cluster);

}  // namespace tideline
