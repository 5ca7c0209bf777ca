// A deployment profiles this host in place of an unreachable node, so its plan treats a server as no faster than this host.
// Services therefore ask whether all nodes respond.
#pragma once

#include <memory>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "net/access/node_access.h"
#include "planning/task/task_spec.h"

namespace tideline {

// The error of the first node that does not respond, among those that the task's source has links to.
Status reach_all_nodes(const TaskSpec& task, const NodeAccess& access, const CancelToken& cancel);

}  // namespace tideline
