#include "control/coordinator/planning/plan_gain.h"

#include <algorithm>
#include <functional>
#include <map>

namespace tideline::fleet {
namespace {

// Of a task's rate. A switch costs some frames, and a minute's count is no more exact.
constexpr double kClearDifference = 0.05;
// A plan rescues a task to which it adds so much of its rate.
constexpr double kRescue = 0.25;
// Of a node. Its status does not follow smaller changes at once.
constexpr double kReservationNoise = 0.05;

}  // namespace

bool gives_more_results(std::span<const RateChange> changes) {
  struct Level {
    double tasks = 0, gain = 0;
    bool has_loser = false, has_rescue = false;
  };
  std::map<std::int64_t, Level, std::greater<>> levels;
  for (const RateChange& change : changes) {
    Level& level = levels[change.priority];
    level.tasks += 1;
    level.gain += change.guaranteed - change.achieved;
    level.has_loser = level.has_loser || change.guaranteed < change.achieved / 2 - kClearDifference;
    level.has_rescue = level.has_rescue || change.guaranteed >= change.achieved + kRescue;
  }
  Level total;
  for (const auto& [priority, level] : levels) {
    total.tasks += level.tasks;
    total.gain += level.gain;
    if (level.has_loser || total.gain < -kClearDifference * total.tasks) return false;
    if (level.has_rescue && level.gain > kClearDifference * level.tasks) return true;
  }
  return total.gain > kClearDifference * total.tasks ||
         std::ranges::all_of(changes, [](const RateChange& change) { return change.guaranteed >= 1; });
}

bool is_fair_share(double wanted, double present, double reserved) {
  return reserved - present <= kReservationNoise || wanted <= std::max(present, present / reserved);
}

}  // namespace tideline::fleet
