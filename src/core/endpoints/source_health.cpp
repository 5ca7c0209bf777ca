#include "core/endpoints/source_health.h"

#include <algorithm>
#include <utility>

#include "core/platform/wall_time.h"

namespace tideline::camera {

Nanos frame_gap_max(std::chrono::milliseconds timeout, double rate_hz) {
  // Keeps the sum far from overflow for the smallest rates.
  constexpr double kPeriodsSecondsMax = 365.0 * 86'400;
  const std::chrono::duration<double> periods(rate_hz > 0 ? std::min(2 / rate_hz, kPeriodsSecondsMax) : 0);
  return timeout + std::chrono::duration_cast<Nanos>(periods);
}

SourceHealth::SourceHealth(Nanos gap_max, std::string silence, SteadyTime now)
    : gap_max_(gap_max), silence_(std::move(silence)), last_(now), last_ms_(wall_ms()) {}

void SourceHealth::delivered(SteadyTime now) {
  last_ = now;
  last_ms_ = wall_ms();
  why_.clear();
  has_failed_ = false;
}

void SourceHealth::rejected(std::string why) { why_ = std::move(why); }

void SourceHealth::failed(std::string why) {
  why_ = std::move(why);
  has_failed_ = true;
}

std::optional<Outage> SourceHealth::outage(SteadyTime now) const {
  if (!has_failed_ && now - last_ <= gap_max_) return std::nullopt;
  return Outage{why_.empty() ? silence_ : why_, last_ms_};
}

}  // namespace tideline::camera
