#include "control/multisite/download_pace.h"

#include <algorithm>

namespace tideline::multisite {

bool DownloadAllowance::permits(const std::optional<fleet::MonthlyUse>& month, SteadyTime now) {
  if (!month) return true;
  // The count falls when a month begins.
  const bool is_metered = !piece_at_ || now - *piece_at_ > kMeteredTime;
  expected_bytes_ = std::max(is_metered ? 0 : expected_bytes_, month->used_bytes);
  return !month->is_held && (month->budget_bytes == 0 || expected_bytes_ < month->allowed_bytes);
}

void DownloadAllowance::note_piece(Bytes bytes, SteadyTime now) {
  expected_bytes_ += bytes;
  piece_at_ = now;
}

void FollowRetry::note_attempt(bool has_failed, SteadyTime now) {
  if (!has_failed) backoff_.reset();
  at_ = has_failed ? now + backoff_.next() : SteadyTime();
}

}  // namespace tideline::multisite
