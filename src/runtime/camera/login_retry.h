// LoginRetry: when a login that a camera has refused may be sent again. Cameras lock a host out after a few refusals, and with
// it any recorder on that host. A value.
#pragma once

#include <algorithm>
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
    refusals_ = std::min(refusals_ + 1, 2);
    refused_at_ = now;
    is_requested_ = false;
  }
  void accepted() { refusals_ = 0; }
  // Allows one attempt after the short delay.
  void request() { is_requested_ = true; }

  bool is_rare() const { return refusals_ > 1; }
  bool is_due(SteadyTime now) const {
    return refusals_ == 0 || now - refused_at_ >= (is_rare() && !is_requested_ ? Nanos(kLongDelay) : Nanos(kShortDelay));
  }

 private:
  int refusals_ = 0;  // in a row
  SteadyTime refused_at_{};
  bool is_requested_ = false;
};

}  // namespace tideline::camera
