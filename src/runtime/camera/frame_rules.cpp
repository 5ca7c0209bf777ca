#include "runtime/camera/frame_rules.h"

#include <algorithm>
#include <cmath>
#include <functional>

namespace tideline::camera {

bool Pace::is_early(double seconds) const {
  if (interval_ == 0 || !due_ || std::abs(seconds - *due_) > 2 * interval_) return false;
  // A little early is in time: cameras do not tick evenly.
  return seconds < *due_ - interval_ / 4;
}

bool Pace::wants(double seconds) {
  if (interval_ == 0) return true;
  if (is_early(seconds)) return false;
  // From when it was due, so that the rate holds; anew after a jump.
  const bool goes_on = due_ && std::abs(seconds - *due_) <= 2 * interval_;
  due_ = (goes_on ? *due_ : seconds) + interval_;
  return true;
}

bool Backlog::is_behind(double seconds, SteadyTime now, bool has_waited) {
  const double delay = std::chrono::duration<double>(now.time_since_epoch()).count() - seconds;
  if (!least_ || has_waited || std::abs(delay - *least_) > kJump) least_ = delay;
  least_ = std::min(delay, *least_);
  return delay - *least_ > kMost;
}

void Stillness::start(SteadyTime now) {
  last_new_ = now;
  same_ = 0;
}

bool Stillness::is_alive(std::string_view picture, SteadyTime now) {
  const std::size_t hash = std::hash<std::string_view>()(picture);
  // The previous picture stays, however low the rate.
  while (seen_.size() > kSeenMax || (seen_.size() > 1 && now - seen_.front().when > timeout_)) seen_.pop_front();
  const bool is_new = std::erase_if(seen_, [&](const Seen& seen) { return seen.hash == hash; }) == 0;
  seen_.push_back({hash, now});
  if (is_new) {
    last_new_ = now;
    same_ = 0;
    limit_ = timeout_;
    return true;
  }
  if (++same_ < kPicturesMin || now - last_new_ < limit_) return true;
  limit_ = std::max(timeout_, std::min<std::chrono::milliseconds>(2 * limit_, kLimitMax));
  return false;
}

void CaptureClock::report(double seconds, std::int64_t camera_ms) { origin_ms_ = static_cast<double>(camera_ms) - 1e3 * seconds; }

std::int64_t CaptureClock::taken_ms(double seconds, std::int64_t now_ms) {
  constexpr double kErrorMsMax = 2000;
  std::int64_t taken = now_ms;
  if (origin_ms_) {
    const double camera_ms = *origin_ms_ + 1e3 * seconds;
    if (std::abs(camera_ms - static_cast<double>(now_ms)) < kErrorMsMax) taken = std::llround(camera_ms);
  }
  last_ms_ = std::min(now_ms, std::max(taken, last_ms_ + 1));
  return last_ms_;
}

}  // namespace tideline::camera
