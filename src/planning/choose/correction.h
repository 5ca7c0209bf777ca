// The plan for hosts as they are now, where profiles say what they were.
//
//   TIDELINE_TRY(const auto correction, correct(request, hosts, chosen.plan));
//   if (correction) show(describe(*correction));
#pragma once

#include <optional>
#include <span>
#include <string>

#include "core/base/result.h"
#include "planning/planner/planner.h"
#include "planning/profile/host_factor.h"

namespace tideline {

struct Correction {
  Plan plan;
  Millis latency{0};   // of it, with the corrected profiles
  Millis as_it_is{0};  // of the plan that was asked about, with them
  // What the two cost by the question's objective, as people read it: "40 ms instead of 76 ms".
  std::string gain;
  std::string label = {};  // of the plan (layer_text.h)
};

// The best plan for the request when each of these hosts is so much slower than its profile; nothing when that is `plan`, or no
// better. kInfeasible when none keeps the question's limits then. REQUIRES: a question without `pareto`.
Result<std::optional<Correction>> correct(const PlanRequest& request, std::span<const HostFactor> hosts, const Plan& plan);

// "with these times the best plan is server 0-3: 40 ms instead of 76 ms".
std::string describe(const Correction& correction);

}  // namespace tideline
