#include "runtime/dispatch/monthly_pace.h"

#include <algorithm>
#include <chrono>

namespace tideline::dispatch {
namespace {

// The share of the budget that a month may use at once: for a model's upload, or a busy first day.
constexpr double kHeadStart = 0.05;
// The share that it may have used at its end. The rest is for alerts in the last hours, and for what the count misses.
constexpr double kPacedShare = 0.98;
// A longer gap between two counts is a restart or a step of the clock.
constexpr std::int64_t kCountGapMaxMs = 60'000;
// Over a shorter time, the frames that were in flight would pass for lasting traffic.
constexpr std::int64_t kHeldTimeMinMs = 600'000;
// It keeps the forecast of any stored count within its type.
constexpr double kForecastMax = 1e18;
// A count that begins further in the future was made under a wrong clock.
constexpr std::int64_t kFutureMaxMs = std::int64_t{40} * 86'400'000;
// The start of 2026. A clock that shows less has not been set.
constexpr std::int64_t kClockMinMs = 1'767'225'600'000;

}  // namespace

void MonthlyPace::add(std::int64_t now_ms, Bytes bytes, bool is_upload) {
  if (now_ms >= ends_ms()) {
    count_ = {.since_ms = now_ms};
  } else if (now_ms >= kClockMinMs && count_.since_ms - now_ms > kFutureMaxMs) {
    count_.since_ms = now_ms;
  } else if (const std::int64_t gap = now_ms - now_ms_; holds() && !is_upload && gap > 0 && gap <= kCountGapMaxMs) {
    count_.held_ms += gap;
    count_.held_bytes += bytes;
  }
  count_.bytes += bytes;
  if (is_upload) count_.upload_bytes += bytes;
  now_ms_ = std::max(now_ms, count_.since_ms);
}

Bytes MonthlyPace::allowed() const {
  const double elapsed = static_cast<double>(now_ms_ - count_.since_ms) / static_cast<double>(ends_ms() - count_.since_ms);
  return static_cast<Bytes>(static_cast<double>(budget_) * (kHeadStart + (kPacedShare - kHeadStart) * elapsed));
}

Bytes MonthlyPace::forecast() const {
  const auto used = static_cast<double>(count_.bytes);
  const auto at_rate = [&](Bytes bytes, std::int64_t ms) {
    return used + static_cast<double>(bytes) * static_cast<double>(ends_ms() - now_ms_) / static_cast<double>(ms);
  };
  const double unpaced = at_rate(count_.bytes - count_.upload_bytes, std::max<std::int64_t>(1, now_ms_ - count_.since_ms));
  const double least = count_.held_ms >= kHeldTimeMinMs ? at_rate(count_.held_bytes, count_.held_ms) : used;
  const double paced = budget_ == 0 ? unpaced : std::min(unpaced, kPacedShare * static_cast<double>(budget_));
  return static_cast<Bytes>(std::min(kForecastMax, std::max(least, paced)));
}

std::int64_t MonthlyPace::ends_ms() const {
  namespace chrono = std::chrono;
  const chrono::sys_time<chrono::milliseconds> since{chrono::milliseconds(count_.since_ms)};
  const chrono::year_month_day first(chrono::floor<chrono::days>(since));
  const chrono::day billing_day(static_cast<unsigned>(billing_day_));
  const chrono::year_month month = first.year() / first.month() + chrono::months(first.day() >= billing_day ? 1 : 0);
  return chrono::milliseconds(chrono::sys_days(month / billing_day).time_since_epoch()).count();
}

}  // namespace tideline::dispatch
