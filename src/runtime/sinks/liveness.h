// Liveness: when a source of results counts as silent. Home Assistant's availability and the dashboard share this rule. A value.
#pragma once

#include <algorithm>
#include <chrono>
#include <cmath>

namespace tideline::answers {

struct Liveness {
  using Time = std::chrono::steady_clock::time_point;
  static constexpr int kPeriodsMissed = 3;

  std::chrono::milliseconds patience{0};
  Time heard = {};
  Time first_heard = {};
  bool is_heard = false;

  bool is_alive(Time now) const { return is_heard && now - heard <= patience; }

  // `is_sensor`: its interval is measured. A task's rate says little about one of its sensors, which may report once an hour.
  void hear(Time now, bool is_sensor) {
    // A camera that restarts is back by then.
    constexpr std::chrono::milliseconds kLeast{30'000};
    constexpr std::chrono::milliseconds kWithoutInterval = std::chrono::hours(1);
    // Patience shrinks with time and not with results, since a batch gives many results at once.
    constexpr std::chrono::duration<double> kHalfLife{5};
    patience = std::max(patience, kLeast);
    if (is_sensor) {
      const auto interval = std::chrono::duration_cast<std::chrono::milliseconds>(now - heard);
      const auto left =
          std::chrono::duration_cast<std::chrono::milliseconds>(patience * std::exp2(-std::min(1.0, (now - heard) / kHalfLife)));
      if (!is_heard) first_heard = now;
      // Results within a second of the first are one batch, and show no interval.
      const auto has_interval = [&](Time at) { return at - first_heard >= std::chrono::seconds(1); };
      patience = has_interval(now) ? std::max({kLeast, has_interval(heard) ? left : interval, kPeriodsMissed * interval})
                                   : kWithoutInterval;
    }
    heard = now;
    is_heard = true;
  }
};

}  // namespace tideline::answers
