// Supervisor: ends the fleet of `watch` with its files, and lowers the rate when a task has had no capacity for a while. Not
// thread-safe.
#pragma once

#include <cstdint>
#include <utility>

#include "control/coordinator/fleet_view.h"
#include "control/watch/site.h"

namespace tideline::watch {

enum class FleetStep : std::uint8_t { kContinue, kReload, kStop };

class Supervisor {
 public:
  Supervisor(Site site, SteadyTime now) : site_(std::move(site)), last_active_(now), last_complete_(now) {}

  // With kReload, site() has a new pace.
  Result<FleetStep> step(const fleet::FleetView& view, SteadyTime now);
  const Site& site() const { return site_; }

 private:
  Pace measured_pace(const fleet::FleetView& view) const;
  Pace slowed_pace(const fleet::FleetView& view);

  Site site_;
  SteadyTime last_active_;
  SteadyTime last_complete_;
  Millis handled_switch_{0};
};

}  // namespace tideline::watch
