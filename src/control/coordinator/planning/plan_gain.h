// Whether a plan for slow nodes is worth making: what it would guarantee, against what the tasks get without it
// (docs/internals/supervision.md#slow-nodes). A pure function.
#pragma once

#include <cstdint>
#include <span>

namespace tideline::fleet {

// Of a task whose route or guarantee the plan would change. Both amounts are parts of its rate.
struct RateChange {
  std::int64_t priority = 0;
  double achieved = 0;
  double guaranteed = 0;
};

// By falling priority, the first clear difference decides; no task may lose half of its results to its equals. Without such a
// difference, the plan must guarantee all these tasks their full rates.
bool gives_more_results(std::span<const RateChange> changes);

}  // namespace tideline::fleet
