// Ops that are a graph and may be left early. To leave by an exit is to plan the ops that it needs as a table of their own, with
// its head as one more: planning/planner/search/graph_walks.h searches each way to leave, and the best of them is the answer.
// Internal to src/planning/planner; pure functions.
#pragma once

#include <string_view>
#include <vector>

#include "core/base/cancel.h"
#include "planning/planner/table_walks.h"

namespace tideline {

// As plan_graph(). REQUIRES of all: a table of version 2, checked.
Result<WalkPlan> plan_graph_exits(const Table& table, const Question& question, std::string_view planner,
                                  const CancelToken& cancel);
// The best that leaves by that exit, whatever the question's limits.
Result<WalkCandidate> graph_exit_candidate(const Table& table, const Question& question, std::uint32_t exit,
                                           const CancelToken& cancel);
// Everything on each device that a route leads to, and the best that leaves by each exit that the question allows.
Result<std::vector<WalkCandidate>> graph_exit_candidates(const Table& table, const Question& question, const CancelToken& cancel);
// Plans among which are all that no other beats in `question.pareto`; front_of() picks these.
Result<std::vector<WalkPlan>> graph_exit_tradeoff(const Table& table, const Question& question, const CancelToken& cancel);

}  // namespace tideline
