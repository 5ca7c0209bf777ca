// Cuts inside blocks, for plans that place single ops (docs/internals/min-cut.md). A model's own cuts are those that one tensor
// crosses; where branches run side by side, the best place to cut may lie between them. It is looked for among the model's ops,
// becomes a cut like any other, and whoever plans for blocks decides what it is worth.
#pragma once

#include <vector>

#include "models/load/load.h"
#include "models/model/chain.h"
#include "planning/choose/plan_inputs.h"
#include "planning/planner/planner.h"
#include "planning/planner/table.h"

namespace tideline {

// The chain's steps and ops as a table, each op as long as the profiles' op_shares say; between an entry for the model's inputs
// and, without output steps, one for its answer, which take no time. Of the profiles' corrections at cuts it has only what every
// segment takes. `ops`: of each entry; kNoOp for what is none.
struct OpTable {
  Table table;
  std::vector<OpId> ops;
};
// REQUIRES: profiles of the chain, one for each node. kInvalidArgument when one does not say how its blocks divide.
Result<OpTable> op_table(const Graph& graph, const Chain& chain, const CostInput& cost);

// What the profile of `finer`, which with_cuts() made of `chain`, would be: blocks divide by their op_shares (evenly
// where there are none), and to begin or to end at a new cut costs as much as at the dearer of the cuts around its block. Codecs
// are as good there as at the cut before it, and what a lossy one does to the answer is not known. Exits are left out.
Profile cut_further(const Profile& profile, const Chain& chain, const Chain& finer);

// The best plan of "auto", with the cuts beside the model's own that the best placement of ops for the question's objective, and
// for each limit, parts blocks at (for the period, which is no sum, none). Where a plan is better for one of them, its `planner`
// is "min-cut", and `loaded` and the profiles of `inputs`, which `request` refers to, are cut there from here on; exits are then
// left out. Exact where times add up, nothing comes back with blocks left, and every node on the route runs something. Errors of
// run_planner() and op_table(); kUnsupported for a model that ends at an exit.
Result<PlanResult> plan_by_ops(const PlanRequest& request, LoadedModel& loaded, PlanInputs& inputs);

// Cuts `loaded`, and the profiles of `inputs`, as a plan's inner_cuts say. Errors of with_cuts().
Status cut_as(const InnerCuts& cuts, LoadedModel& loaded, PlanInputs& inputs);

}  // namespace tideline
