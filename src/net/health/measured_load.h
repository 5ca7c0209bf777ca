// How busy the nodes of a cluster are, by their own word.
#pragma once

#include <vector>

#include "core/base/control.h"
#include "net/transport/transport.h"
#include "planning/cluster/cluster.h"

namespace tideline {

// For each node the share of the last seconds in which its engine has computed, whoever for; the error for one that does not
// answer within a few seconds. Reaches the nodes as a run does: the source's first, and the others through it.
std::vector<Result<double>> measured_loads(const Cluster& cluster, Transport& transport, const Control& control);

}  // namespace tideline
