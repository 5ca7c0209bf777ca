// Questions about tables whose ops are a graph. A request goes up one route that visits no device twice, each op at or beyond
// those that it needs, what crosses a hop in one codec, and the result comes back the same way, raw. For the latency, energy and
// upload the best placement on a route is a minimum cut (docs/internals/min-cut.md), for the period a search over down-sets
// (docs/internals/graph-period.md). Internal to src/planning/planner; pure functions.
#pragma once

#include <string_view>
#include <vector>

#include "core/base/cancel.h"
#include "planning/planner/table_walks.h"

namespace tideline {

// "auto", "min-cut" (not for the period), "down-sets" (for it), "exhaustive". REQUIRES of all: a table of version 2, checked,
// without exits: planning/planner/search/graph_exits.h makes such tables of others.
Result<WalkPlan> plan_graph(const Table& table, const Question& question, std::string_view planner, const CancelToken& cancel);
// Everything on each device that a route leads to.
Result<std::vector<WalkCandidate>> graph_candidates(const Table& table, const Question& question, const CancelToken& cancel);
// For `question.pareto`, by trying every placement; kUnsupported beyond half a million.
Result<std::vector<WalkPlan>> graph_front(const Table& table, const Question& question, const CancelToken& cancel);
// Every placement on every route, one by one. kUnsupported beyond limits::kGraphPlacementsMax.
Result<WalkPlan> exhaustive_graph(const Table& table, const Question& question, const CancelToken& cancel);

// By the question's objective, then by latency.
bool is_better(const Question& question, const WalkPlan& plan, const WalkPlan& than);

}  // namespace tideline
