// The executor of a plan with a tiling: tiles or strips on several nodes.
#pragma once

#include <memory>

#include "core/base/control.h"
#include "models/load/load.h"
#include "net/client/client.h"
#include "runtime/executors/executor.h"

namespace tideline {

// Deploys the parts and adds what it pushed to `deployed`. `loaded` and `transport` must outlive the executor. REQUIRES:
// plan.tiling.
Result<std::shared_ptr<Executor>> open_tiling_executor(const LoadedModel& loaded, const Cluster& cluster, Transport& transport,
                                                       const Plan& plan, const NodeShares& shares, const Control& control,
                                                       DeployReport& deployed);

}  // namespace tideline
