// The planning behind ask_plan(), which control/api defines. Not part of the installed library. Thread-safe.
#pragma once

#include "models/load/load.h"
#include "planning/choose/ask_plan.h"
#include "planning/cluster/cluster.h"

namespace tideline {

// For a table, or for profiles that need no sample.
Result<PlanReply> ask_plan_of_files(const PlanQuery& query, const Control& control);

// `loaded` was made from `arguments`; with `cluster` they replace the query's files, except for its profiles. Errors as of
// ask_plan().
Result<PlanReply> ask_loaded_plan(const PlanQuery& query, const ModelArguments& arguments, LoadedModel& loaded, Cluster& cluster,
                                  const Control& control);

// The query's cluster file, with the source that `tideline plan` would take.
Result<Cluster> cluster_of_query(const PlanQuery& query);

}  // namespace tideline
