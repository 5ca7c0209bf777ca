// Cluster and table files that a user names: a path, or "-" for standard input.
#pragma once

#include <string>

#include "core/base/result.h"
#include "planning/cluster/cluster.h"
#include "planning/planner/table.h"

namespace tideline {

// load_cluster() and load_table() of such a file.
Result<Cluster> read_cluster(const std::string& path);
Result<Table> read_table(const std::string& path);

}  // namespace tideline
