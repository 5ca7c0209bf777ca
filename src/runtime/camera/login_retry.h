// LoginRetry: when a login that a camera has refused may be sent again. Cameras lock a host out after a few refusals, and with
// it any recorder on that host. A value.
#pragma once

#include <array>
#include <chrono>

#include "core/base/units.h"

namespace tideline::camera {

class LoginRetry {
 public:
  // A camera that is starting may refuse a valid login.
  static constexpr std::chrono::seconds kShortDelay{10};
  // Longer than the half hour for which common cameras lock a host out.
  static constexpr std::chrono::minutes kLongDelay{35};

  void refused(SteadyTime now) {
    ++refusals_;
    refused_at_ = now;
    is_requested_ = false;
  }
  void accepted() {
    refusals_ = 0;
    has_worked_ = true;
  }
  // Allows one attempt after the short delay.
  void request() { is_requested_ = true; }

  bool is_rare() const { return delay() == kLongDelay; }
  bool is_due(SteadyTime now) const { return refusals_ == 0 || now - refused_at_ >= (is_requested_ ? kShortDelay : delay()); }

 private:
  std::chrono::seconds delay() const {
    // A login that has worked is more likely refused by a restart than by a new password.
    constexpr std::array kRestartDelays{std::chrono::minutes(1), std::chrono::minutes(5)};
    if (refusals_ < 2) return kShortDelay;
    return has_worked_ && refusals_ - 2 < kRestartDelays.size() ? kRestartDelays.at(refusals_ - 2) : kLongDelay;
  }

  std::size_t refusals_ = 0;  // in a row
  bool has_worked_ = false;
  SteadyTime refused_at_{};
  bool is_requested_ = false;
};

}  // namespace tideline::camera
