// What each cut of a split plan would cost: two neighbouring segments with the cut between them at every place where it could be.
// Values in, values out; any thread.
//
//   TIDELINE_TRY(const auto cuts, cut_costs(cost, split));
//   for (const CutCost& cut : cuts[0].costs) show(cut.block_name, cut.estimate.latency);
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/report/svg.h"
#include "core/report/table.h"
#include "planning/cost/cost.h"

namespace tideline {

struct CutCost {
  std::uint32_t after = 0;  // the last block before the cut
  std::string block_name;   // of that block
  Bytes bytes = 0;          // what crosses the cut, before a codec makes it smaller
  Estimate estimate;        // of the plan with this cut
  bool is_chosen = false;   // where the plan has it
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
Result<std::vector<MovedCut>> cut_costs(const CostInput& cost, const Plan& plan);

// `marked` says what the plan's own cut is: "the cut that was planned".
report::BarChart cuts_chart(const Cluster& cluster, const MovedCut& cut, std::string_view marked);
// The fastest ones, in the order of the network.
report::Table cuts_table(const MovedCut& cut);

}  // namespace tideline
