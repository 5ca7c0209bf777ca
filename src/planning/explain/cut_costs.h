// What each cut of a split plan would cost: two neighbouring segments with the cut between them at every place where it could be.
// Values in, values out; any thread.
//
//   TIDELINE_TRY(const auto cuts, cut_costs(request, split));
//   for (const CutCost& cut : cuts[0].costs) show(cut.block_name, cut.estimate.latency);
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/report/bars_figure.h"
#include "core/report/table.h"
#include "planning/explain/plan_figures.h"
#include "planning/planner/planner.h"

namespace tideline {

struct CutCost {
  std::uint32_t after = 0;     // the last block before the cut
  std::string block_name;      // of that block
  Bytes bytes = 0;             // what crosses the cut, before a codec makes it smaller
  Estimate estimate;           // of the plan with this cut
  bool is_chosen = false;      // where the plan has it
  std::string ruled_out = {};  // by the question's limits; empty: it is allowed
};

// The cut between two neighbouring segments; all others stay where they are.
struct MovedCut {
  std::string from;            // the node before the cut
  std::string to;              // the node behind it
  std::vector<CutCost> costs;  // by rising `after`
  std::size_t left_out = 0;    // slower ones, where there are more than kCutsShown
};

inline constexpr std::size_t kCutsShown = 40;

// One for each two neighbouring segments of the plan; none of a plan that does not split. A cut is left out where it cannot be
// judged, as a codec of the plan was not measured there. Errors of estimate() for the plan itself.
Result<std::vector<MovedCut>> cut_costs(const PlanRequest& request, const Plan& plan);

// The fastest allowed cuts, and the fastest forbidden ones. `winner`: the chosen plan, unless that is the split itself.
report::BarsFigure cuts_chart(const Cluster& cluster, const MovedCut& cut, const std::optional<BarOf>& winner);
// In the order of the network.
report::Table cuts_table(const MovedCut& cut);

}  // namespace tideline
