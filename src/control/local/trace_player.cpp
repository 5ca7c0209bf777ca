#include "control/local/trace_player.h"

namespace tideline {

void TracePlayer::start() {
  const auto play = [this, began = std::chrono::steady_clock::now()] {
    for (const TraceEvent& event : events_) {
      if (stop_.wait_for(began + std::chrono::duration_cast<Nanos>(event.at) - std::chrono::steady_clock::now())) return;
      if (Status applied = cluster_.apply(event, stop_); !applied && !stop_.cancelled()) {
        outcome_ = std::move(applied);
        return;
      }
    }
    // A daemon ends with the thread that has started it.
    while (!stop_.wait_for(std::chrono::hours(1))) {
    }
  };
  if (!pool_.post(play)) outcome_ = Error{ErrorCode::kOverloaded, "cannot start a thread for the trace"};
}

Status TracePlayer::stop() {
  stop_.cancel();
  pool_.finish();
  return outcome_;
}

}  // namespace tideline
