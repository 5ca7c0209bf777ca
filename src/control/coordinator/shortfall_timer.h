// ShortfallTimer: whether a task has fallen short of its guarantee for longer than its dispatcher should bridge without a new
// plan. It has no clock. Not thread-safe.
#pragma once

#include <optional>

#include "core/base/units.h"

namespace tideline::fleet {

class ShortfallTimer {
 public:
  struct State {
    bool is_short = false;  // the task is late, or on its standby
    Millis switch_interval{0};
  };
  void update(Millis now, const State& state);
  // A fade of a mobile link is over before a plan could follow it.
  bool is_lasting() const;
  // The same for a shortfall that no other route can make up for. It counts sooner, unless the task was moved for one recently.
  bool is_urgent() const;
  // The task has a new plan, which gets its own time.
  void note_new_plan();

 private:
  State state_;
  Millis now_{0};
  Millis short_for_{0};  // since the last long pause
  Millis short_at_{0};
  std::optional<Millis> moved_at_;
};

}  // namespace tideline::fleet
