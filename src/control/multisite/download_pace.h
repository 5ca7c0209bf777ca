// When a site may go on with a download. Values without a clock; not thread-safe.
#pragma once

#include <chrono>
#include <optional>

#include "control/coordinator/fleet_view.h"
#include "core/base/backoff.h"

namespace tideline::multisite {

// The meter reads the kernel's counters once a second, and those of a closed connection are gone.
inline constexpr std::chrono::seconds kMeteredTime{3};

// Keeps downloads within the month's allowance, which a fast link passes long before the meter shows it.
class DownloadAllowance {
 public:
  // Before each piece.
  bool permits(const std::optional<fleet::MonthlyUse>& month, SteadyTime now);
  void note_piece(Bytes bytes, SteadyTime now);

 private:
  Bytes expected_bytes_ = 0;  // the month's use once the meter has seen all pieces
  std::optional<SteadyTime> piece_at_;
};

// A failed attempt is repeated after a back-off, or at the next contact with the server if that is earlier.
class FollowRetry {
 public:
  bool is_due(SteadyTime now) const { return now >= at_; }
  void note_attempt(bool has_failed, SteadyTime now);
  void note_contact() { at_ = {}; }

 private:
  Backoff backoff_{std::chrono::seconds(1), std::chrono::seconds(60)};
  SteadyTime at_;
};

}  // namespace tideline::multisite
