// Replanner: what the controller knows of plans. A plan places one model, or all tasks of a fleet; the controller sees only its
// id and its outlook. The answers depend on the arguments alone.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/base/units.h"
#include "runtime/adapt/conditions.h"

namespace tideline::adapt {

// Equal plans have the same id.
using PlanId = std::uint32_t;

// What a plan is predicted to do under some conditions.
struct Outlook {
  double shortfall = 0;                   // 0 to 1: the part of the demand that it does not meet. Counts before the cost
  double cost = 0;                        // above 0; less is better
  Millis latency{0};                      // of one request
  std::vector<std::uint32_t> links = {};  // that it crosses, ascending
};

class Replanner {
 public:
  virtual ~Replanner() = default;
  // The best plan, then those to keep installed as standbys. Empty: nothing can run. Every plan keeps the user's hard limits.
  virtual std::vector<PlanId> propose(const Conditions& conditions) = 0;
  // Nothing: it needs a node or a link that is down.
  virtual std::optional<Outlook> outlook(PlanId plan, const Conditions& conditions) = 0;
  // "split camera 0-3 | server 4-30".
  virtual std::string name(PlanId plan) const = 0;
};

}  // namespace tideline::adapt
