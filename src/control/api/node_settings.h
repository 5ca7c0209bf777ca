// A running node's threads, workers and device, compared with its entry in the cluster file and recorded in its cached profile.
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"
#include "net/transport/transport.h"
#include "net/wire/messages.h"
#include "planning/cluster/cluster.h"
#include "planning/plan/plan.h"

namespace tideline {

// One error, with its fix, for each setting that the file states and the node does not have.
std::vector<Error> setting_mismatches(const Node& stated, const wire::NodeStatus& running);

// "NODE: ENGINE" for each node that computes under `plan` (null: under any plan) and reports another device than the CPU. A node
// that does not answer is left out.
std::vector<std::string> accelerated_nodes(const Cluster& cluster, Transport& transport, const Plan* plan,
                                           const CancelToken& cancel);

// Stores the node's worker count in its profile file, from which plans take it. A file that already leads to that count is not
// rewritten.
Status record_workers(const std::string& profile_file, const Node& stated, const wire::NodeStatus& running);

}  // namespace tideline
