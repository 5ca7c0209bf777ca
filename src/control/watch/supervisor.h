// Supervisor: ends the fleet of `watch` with its files, lowers the rate when a task has lacked capacity for a while, and raises
// it again with back-off. Not thread-safe.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

#include "control/coordinator/fleet_view.h"
#include "control/watch/site.h"
#include "core/base/backoff.h"

namespace tideline::watch {

enum class FleetStep : std::uint8_t { kContinue, kReload, kStop };

class Supervisor {
 public:
  Supervisor(Site site, SteadyTime now) : site_(std::move(site)), last_active_(now), last_complete_(now) {}

  // With kReload, site() has a new pace.
  Result<FleetStep> step(const fleet::FleetView& view, SteadyTime now);
  const Site& site() const { return site_; }
  // From now on step() changes no pace.
  void keep_pace() { site_.fixed_rate_hz = site_.pace.rate_hz; }

 private:
  Pace next_pace(const fleet::FleetView& view, SteadyTime now);
  Pace measured_pace(const fleet::FleetView& view, double max_rate_hz) const;
  Pace relaxed_pace(const fleet::FleetView& view) const;
  Pace slowed_pace(const fleet::FleetView& view);

  Site site_;
  SteadyTime last_active_;
  SteadyTime last_complete_;
  Millis handled_switch_{0};
  double top_rate_hz_ = std::max(site_.max_rate_hz, site_.pace.rate_hz);
  Backoff raise_backoff_{std::chrono::seconds(30), std::chrono::minutes(10)};
  SteadyTime raise_at_{};
  std::optional<Pace> before_raise_;  // until the raised rate has held
};

}  // namespace tideline::watch
