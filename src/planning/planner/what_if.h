// What would have to change for another plan to win: for each candidate beside the answer the least change of one parameter
// (planning/planner/parameter.h) at which a plan of its kind would be chosen.
//
// Latency and energy of one plan are straight lines in 1/bandwidth, in a node's factor and in a round-trip time, so the best
// value over all plans is concave and piecewise linear, and so is the best of a kind. Where the two first meet is found by
// Newton's method on lines that are plans' own terms: exact, in as many steps as plans take over from each other on the way. The
// period, and questions with limits on what the parameter changes, have no such shape: there a grid of values is planned one by
// one and the first that flips is narrowed down by bisection (`is_exact` is then false: a narrower range before it may have been
// stepped over). Every answer is planned again on both sides of the threshold before it is given. docs/internals/what-if.md.
//
//   TIDELINE_TRY(const WhatIf what_if, would_win(request, {}, chosen, candidates));
//   for (const WouldWin& change : what_if.changes[1]) fmt::print("{}\n", change.text);   // "a link of 34 Mbit/s instead of ..."
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "planning/planner/parameter.h"
#include "planning/planner/planner.h"
#include "planning/planner/scenarios.h"
#include "planning/planner/table_walks.h"

namespace tideline {

// A parameter beyond a thousandth or a thousand times what it is is no advice.
inline constexpr double kWhatIfFactorMax = 1000;

struct WouldWin {
  Parameter parameter;
  std::optional<double> now;  // nothing: a limit that is not set
  double needed = 0;          // the threshold; above it (or below it) by any little the candidate's kind is chosen
  bool at_least = true;       // needed and more; otherwise needed and less
  bool is_exact = true;
  std::string name;  // "link:camera-gateway:bandwidth"
  std::string text;  // "a link of 34 Mbit/s instead of 20 Mbit/s from camera to gateway": rounded to where it wins
  bool operator==(const WouldWin&) const = default;
};

struct WhatIf {
  // For each candidate its changes, the smallest first; none for those like the chosen one and where nothing helps.
  std::vector<std::vector<WouldWin>> changes;
  bool is_complete = true;  // false: some were not looked for, as that would have taken long
};

// As of tables (table_walks.h): what to ask for whatever is shown beside an answer.
Question beside(Question question, const Plan& answer);

// Parameters of the links and nodes that the candidate and the chosen plan use, the limits given, and the deadline where latency
// is not what is planned for. `chosen` is the answer of "auto". Some dozens of plans for each candidate, and for large problems
// as many as take about a second.
Result<WhatIf> would_win(Scenarios& scenarios, const Candidate& chosen, const std::vector<Candidate>& list);

// The same of a model: `idle.cost.cluster` is that of idle nodes, `loads` how busy they are.
Result<WhatIf> would_win(const PlanRequest& idle, const std::vector<double>& loads, const PlanResult& chosen,
                         const std::vector<Candidate>& list);
// Of a table of version 2.
Result<WhatIf> would_win(const Table& idle, const std::vector<double>& loads, const Question& question, const WalkPlan& chosen,
                         const std::vector<WalkCandidate>& list, const CancelToken& cancel);
// Of a table of version 1. Its candidates are everything on each device, in their order, and, for a chain, the best split behind
// them when there is one.
Result<WhatIf> would_win(const Table& idle, const TablePlan& chosen, const std::vector<TablePlan>& list);

}  // namespace tideline
