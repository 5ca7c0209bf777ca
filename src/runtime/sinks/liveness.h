// The one rule for when a source counts as silent (docs/guides/alerts.md#not-checked). Values.
#pragma once

#include <algorithm>
#include <array>
#include <chrono>
#include <functional>
#include <optional>

#include "core/base/units.h"

namespace tideline::answers {

// A camera that restarts is back by then.
inline constexpr std::chrono::milliseconds kSilenceTimeoutMin{30'000};

// How long a source is quiet while it works. A task's rate says little about one of its sensors, which may report once an hour.
class Pace {
 public:
  using Duration = std::chrono::milliseconds;

  Pace() = default;
  // Continues with the usual() of an earlier process.
  explicit Pace(Duration usual) : pauses_{usual, usual, usual}, count_(usual > Duration(0) ? kPausesMin : 0) {}

  void record_arrival(SteadyTime now) {
    // Messages within a second are one batch.
    if (last_arrival_ && now - *last_arrival_ < std::chrono::seconds(1)) return;
    if (last_arrival_) pauses_.at(count_++ % pauses_.size()) = std::chrono::duration_cast<Duration>(now - *last_arrival_);
    last_arrival_ = now;
  }

  // The second longest of the recent pauses, since the longest may have been an outage. 0: unknown.
  Duration usual() const {
    auto sorted = pauses_;
    std::ranges::nth_element(sorted, sorted.begin() + 1, std::greater());
    return count_ < kPausesMin ? sorted[0] : sorted[1];
  }

  // Whether the present pause is at most twice the usual one.
  bool covers(SteadyTime now) const { return last_arrival_ && count_ > 1 && now - *last_arrival_ <= 2 * usual(); }

  // After so long the source is silent. `gap`: the longest regular pause, if its settings state one.
  Duration timeout(std::optional<Millis> gap = {}) const {
    constexpr int kPausesMissed = 5;
    constexpr Duration kWithoutPace = std::chrono::hours(2), kForGapNever = std::chrono::days(1);
    if (count_ == 0 && !gap) return kWithoutPace;
    const bool is_never = gap > std::chrono::years(1);
    if (!gap || (is_never && is_steady())) return std::max(kSilenceTimeoutMin, kPausesMissed * usual());
    const Duration stated = is_never ? kForGapNever : std::chrono::duration_cast<Duration>(*gap);
    // With batches or a long hop, results are further apart than readings.
    return std::max({kSilenceTimeoutMin, stated, count_ == 0 ? kWithoutPace : 3 * usual() / 2});
  }

 private:
  // Whether it reports by a clock, and not on change.
  bool is_steady() const {
    constexpr std::size_t kSteadyPausesMin = 5;
    const auto is_usual = [least = usual() / 2](Duration pause) { return pause >= least; };
    return count_ >= kSteadyPausesMin &&
           std::all_of(pauses_.begin(), pauses_.begin() + std::min(count_, pauses_.size()), is_usual);
  }

  static constexpr std::size_t kPausesMin = 3;
  // Two rounds of 16 sensors. A fast source forgets its outages in half a minute.
  std::array<Duration, 32> pauses_ = {};
  std::size_t count_ = 0;
  std::optional<SteadyTime> last_arrival_;
};

// For those who show a source's state. They take `silence_timeout` from its events.
struct Liveness {
  std::chrono::milliseconds timeout = kSilenceTimeoutMin;
  SteadyTime last_arrival = {};
  bool has_arrived = false;

  bool is_alive(SteadyTime now) const { return has_arrived && now - last_arrival <= timeout; }
  void record_arrival(SteadyTime now, std::chrono::milliseconds of_event) {
    *this = {std::max(kSilenceTimeoutMin, of_event), now, true};
  }
};

}  // namespace tideline::answers
