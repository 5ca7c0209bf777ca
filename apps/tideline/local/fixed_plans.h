// `local run --compare`: repeats a run with plans that never change, as baselines.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "control/api/run.h"
#include "run/run_timeline.h"

namespace tideline::app {

// Makes the planner provide the plans for `names`, each of which is a node or a plan file.
void ask_for_fixed_plans(const std::vector<std::string>& names, const Cluster& cluster, PlanChoice& choice);
// Those plans, without predictions, in the order of `names`.
Result<std::vector<PlanAnswer>> fixed_plans(const std::vector<std::string>& names, const Cluster& cluster,
                                            const PlanAnswer& chosen);

// Measures `run` for `settings.duration`, without the settings' outputs. A fixed plan ends when it loses a node, so it is started
// again until the time is over, as by a service manager. `settings.on_start` is called once.
Result<Timeline> measure_fixed_plan(std::string name, const RunSettings& settings, const CancelToken& cancel,
                                    const std::function<Result<RunReport>(const RunSettings&)>& run);

}  // namespace tideline::app
