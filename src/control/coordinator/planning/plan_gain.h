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

// The results must clearly rise in total, or the plan must guarantee all these tasks their full rates. No higher priority may pay
// for that, and no task may lose half of its results. Only to rescue a task may a plan cost the lower priorities more.
bool gives_more_results(std::span<const RateChange> changes);

// Whether a fleet that has `present` of a node's `reserved` time may raise that to `wanted`. All are parts of the node. Sites
// that grow at the same moment then still fit together.
bool is_fair_share(double wanted, double present, double reserved);

}  // namespace tideline::fleet
