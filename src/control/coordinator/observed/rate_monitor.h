// RateMonitor: reports tasks that fall short of their rate, with what was measured at that time. These lines are in the normal
// log, because a user asks why a camera was slow only afterwards. Only the coordinator's thread uses it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "control/coordinator/observed/site_speed.h"

namespace tideline::fleet {

// The requests of one task in a period.
struct RateWindow {
  Millis length{0};
  double wanted_hz = 0;  // It is 0 if the source sets its own pace.
  RequestCounts counts;

  std::uint64_t on_time() const;
  // Whether a tenth of the results is missing, and more than chance explains.
  bool is_short() const;
};

// Decides when a task's shortfall is worth a line: in its first two windows, of which the first may be partly good, then ever
// less often, and at its end. It has no clock.
class SlowSpell {
 public:
  enum class Report : std::uint8_t { kNone, kSlow, kRecovered };
  Report add(const RateWindow& window);
  // The windows from the first short one to the last.
  const RateWindow& total() const { return total_; }

 private:
  bool is_active_ = false;
  RateWindow total_;
  RateWindow since_short_;  // the windows after the last short one
  Millis next_report_{0};   // a length of total_
};

class RateMonitor {
 public:
  // Returns the lines to log. It is called in each round, and judges the tasks every ten seconds.
  std::vector<std::string> update(const WantedFleet& wanted, const SiteSpeed& speed, const UseTally& use);

 private:
  struct Observed {
    std::size_t number = 0;  // ManagedTask::number, which tells a restarted task from its predecessor
    RequestCounts counts;
    std::uint64_t frames = 0;
    std::uint64_t hedges = 0;
    bool has_slow_source = false;  // in the last window
    bool has_reported_source = false;
    SlowSpell spell;
  };

  std::optional<SteadyTime> window_start_;
  std::map<std::string, double> used_;  // at that time, as in UseTally
  std::map<std::string, Observed> tasks_;
};

}  // namespace tideline::fleet
