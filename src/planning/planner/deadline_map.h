// DeadlineMap: plans for requests that have a deadline, worked out ahead, and which of them is best for what the links carry now.
//
// Edgent's maps: the most accurate exit that is in time, by its fastest plan; where none is in time, the fastest of all. Of one
// plan latency is a straight line in 1/bandwidth, so the bandwidths at which another plan takes over are meetings of lines, and
// exact. docs/internals/edgent.md. A value; choose() costs a few additions for each plan.
//
//   TIDELINE_TRY(const DeadlineMap map, make_deadline_map(request, 100));
//   const std::size_t now = map.choose({0.25}, 100);   // the only link has a quarter of its bandwidth
//   run(map.plans[now].plan);
#pragma once

#include <cstddef>
#include <functional>
#include <span>
#include <vector>

#include "core/base/result.h"
#include "planning/planner/planner.h"

namespace tideline {

// A plan, and how its latency follows the links.
struct DeadlinePlan {
  Plan plan;
  Estimate estimate;  // with links as in the cluster file
  Values values;
  double fixed_ms = 0;          // all but the bytes' time on links
  std::vector<double> link_ms;  // that time, by link of the cluster

  // `links`: the bandwidth of each link as a factor on the cluster file's, above 0; the way back keeps its ratio.
  double latency_ms(std::span<const double> links) const;
};

struct DeadlineMap {
  // One plan is chosen while the factor on some links is between these; 0 and infinity at the ends.
  struct Range {
    double from = 0;
    double to = 0;
    std::size_t plan = 0;
  };
  std::vector<DeadlinePlan> plans;   // the most accurate first; at least one
  std::vector<std::uint32_t> links;  // that their requests cross

  // The plan for links as they are. REQUIRES: a factor for each link of the cluster. `late_ms`: by how much each plan takes
  // longer than that; empty: by nothing.
  std::size_t choose(std::span<const double> factors, double deadline_ms, std::span<const double> late_ms = {}) const;
  // What is chosen while the bandwidth of these links changes by one factor, from slow to fast; the others are as in the file.
  std::vector<Range> along(std::span<const std::uint32_t> links, double deadline_ms) const;
};

// Each is installed on the nodes, which hold limits::kNodeStagesPerCallerMax stages of a caller.
inline constexpr std::size_t kDeadlinePlansMax = 16;

// The plans that are chosen at some bandwidth, from a thousandth to a thousand times the cluster file's: of each link alone and
// of all together. Where they are more than kDeadlinePlansMax, those with the narrowest ranges are left out. Of the question only
// keep_on_source and the tolerance count. `amend` changes each plan before it is estimated. Errors of run_planner().
Result<DeadlineMap> make_deadline_map(const PlanRequest& request, double deadline_ms,
                                      const std::function<Status(Plan&)>& amend = {});

}  // namespace tideline
