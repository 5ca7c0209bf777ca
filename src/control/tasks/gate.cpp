#include "control/tasks/gate.h"

namespace tideline::fleet {

std::optional<Gate::Pass> Gate::enter() {
  const SteadyTime now = std::chrono::steady_clock::now();
  const std::lock_guard lock(mutex_);
  if (is_closed(now)) return std::nullopt;
  return std::optional<Pass>(std::in_place, shared_from_this(), StreamFrame{.number = requests_++, .arrived = now},
                             ++under_way_ > most_);
}

void Gate::leave() {
  const std::lock_guard lock(mutex_);
  --under_way_;
  changed_.notify_all();
}

void Gate::close() {
  const std::lock_guard lock(mutex_);
  is_closed_ = true;
  changed_.notify_all();
}

void Gate::wait() {
  std::unique_lock lock(mutex_);
  while (!is_closed(std::chrono::steady_clock::now())) {
    if (closes_)
      changed_.wait_until(lock, SteadyTime(*closes_));
    else
      changed_.wait(lock);
  }
  changed_.wait(lock, [this] { return under_way_ == 0; });
}

}  // namespace tideline::fleet
