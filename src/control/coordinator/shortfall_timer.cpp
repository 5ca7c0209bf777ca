#include "control/coordinator/shortfall_timer.h"

namespace tideline::fleet {
namespace {

// In switch intervals.
constexpr double kLastingIntervals = 12;
constexpr double kUrgentIntervals = 2;
constexpr double kShortfallPauseIntervals = 2;
// The speed of a busy host keeps changing, and plans would follow each change.
constexpr double kRecentMoveIntervals = 120;

}  // namespace

void ShortfallTimer::update(Millis now, const State& state) {
  if (state_.is_short && state.is_short)
    short_for_ += now - now_;
  else if (now - short_at_ > kShortfallPauseIntervals * state.switch_interval)
    short_for_ = Millis(0);
  if (state.is_short) short_at_ = now;
  state_ = state;
  now_ = now;
}

bool ShortfallTimer::is_lasting() const { return state_.is_short && short_for_ >= kLastingIntervals * state_.switch_interval; }

bool ShortfallTimer::is_urgent() const {
  if (moved_at_ && now_ - *moved_at_ < kRecentMoveIntervals * state_.switch_interval) return is_lasting();
  return state_.is_short && short_for_ >= kUrgentIntervals * state_.switch_interval;
}

void ShortfallTimer::note_new_plan() {
  if (is_urgent()) moved_at_ = now_;
  short_for_ = Millis(0);
}

}  // namespace tideline::fleet
