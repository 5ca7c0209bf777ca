#include "planning/cost/node_speeds.h"

#include <algorithm>
#include <utility>

#include "planning/cost/workers.h"
#include "planning/profile/core_speeds.h"

namespace tideline {

bool uses_idle_cores(const Node& node) {
  return (node.device.empty() || node.device == "cpu") && node.threads == 1 &&
         node.chooses_threads.value_or(node.omits_threads && node.slowdown == 1);
}

Profile with_speeds_of(const Node& node, Profile profile, bool extrapolates) {
  // A node that has reported its workers has measured speeds only if they hold, whatever the file says of its threads.
  const bool holds = uses_idle_cores(node) || (profile.workers && node.chooses_threads.value_or(node.slowdown == 1));
  const int workers = workers_of(node, profile);
  const auto fit = [&](std::optional<CoreSpeeds> speeds) -> std::optional<CoreSpeeds> {
    if (!holds || !speeds || (workers == 1 && speeds->cores > 1)) return std::nullopt;
    return on_cores(*speeds, extrapolates ? workers : std::min(workers, speeds->cores));
  };
  for (Profile& variant : profile.variants)
    variant.speeds = fit(profile.speeds && variant.speeds ? variant.speeds : profile.speeds);
  profile.speeds = fit(profile.speeds);
  return profile;
}

}  // namespace tideline
