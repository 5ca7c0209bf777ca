#include "control/coordinator/planning/plan_gain.h"

#include <algorithm>
#include <functional>
#include <map>

namespace tideline::fleet {
namespace {

// Of a task's rate. A switch costs some frames, and a minute's count is no more exact.
constexpr double kClearDifference = 0.05;

}  // namespace

bool gives_more_results(std::span<const RateChange> changes) {
  struct Level {
    double tasks = 0, gain = 0;
    bool has_loser = false;
  };
  std::map<std::int64_t, Level, std::greater<>> levels;
  for (const RateChange& change : changes) {
    Level& level = levels[change.priority];
    level.tasks += 1;
    level.gain += change.guaranteed - change.achieved;
    level.has_loser = level.has_loser || change.guaranteed < change.achieved / 2 - kClearDifference;
  }
  for (const auto& [priority, level] : levels) {
    if (level.has_loser || level.gain < -kClearDifference * level.tasks) return false;
    if (level.gain > kClearDifference * level.tasks) return true;
  }
  return std::ranges::all_of(changes, [](const RateChange& change) { return change.guaranteed >= 1; });
}

}  // namespace tideline::fleet
