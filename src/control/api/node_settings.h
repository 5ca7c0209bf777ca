// A running node's threads and workers, compared with its entry in the cluster file and recorded in its cached profile.
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"
#include "net/wire/messages.h"
#include "planning/cluster/cluster.h"

namespace tideline {

// One note for each setting that the file states and the node does not have.
std::vector<std::string> setting_mismatches(const Node& stated, const wire::NodeStatus& running);

// Stores the node's worker count in its profile file, from which plans take it. A file that already leads to that count is not
// rewritten.
Status record_workers(const std::string& profile_file, const Node& stated, const wire::NodeStatus& running);

}  // namespace tideline
