#include "core/series/number_clock.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <cmath>

#include "core/series/time_cells.h"

namespace tideline::series {
namespace {

constexpr double kYearMs = 365.25 * kDayMs;
// September 2001, the start of 2020 and of 2026, and the end of the year 9999.
constexpr double kUnixMsMin = 1e12;
constexpr double kLikelyMsMin = 1'577'836'800'000;
constexpr double kPresentMsMin = 1'767'225'600'000;
constexpr double kDateMsMax = 253'402'300'799'000;
constexpr std::array<double, 4> kUnitsMs{1e3, 1, 1e-3, 1e-6};
// A replay may run a thousand times as fast as its readings were taken, so the pace must fit closely, for some time.
constexpr Millis kPaceTime{2000};
constexpr double kPaceFactor = 1.05;
constexpr int kPaceChecks = 3;
// Against an unlikely date, less is enough.
constexpr Millis kDoubtfulPaceTime{100};
constexpr double kDoubtfulPaceFactor = 1.3;
constexpr double kSuspectPaceFactor = 4;

// A gateway without a battery may start in 1970.
double present_ms() { return std::max(Millis(std::chrono::system_clock::now().time_since_epoch()).count(), kPresentMsMin); }

}  // namespace

NumberFormat format_of_number(double number, ClockKind stated, double unit_ms) {
  const NumberFormat uptime{unit_ms > 0 ? unit_ms : kUnitsMs[0], false};
  if (stated == ClockKind::kUptime) return uptime;
  // Seconds beyond the year 5138 are milliseconds, and so on.
  const auto* by_size = std::find_if(kUnitsMs.begin(), kUnitsMs.end() - 1, [&](double unit) { return number * unit < 1e14; });
  const NumberFormat date{unit_ms > 0 ? unit_ms : *by_size, true};
  const double ms = number * date.unit_ms;
  // Only a unit smaller than seconds can show a date before 2001.
  const bool is_large = ms >= kUnixMsMin || (unit_ms == 0 && date.unit_ms < kUnitsMs[0]);
  return stated == ClockKind::kUnix || (is_large && ms <= present_ms() + 10 * kYearMs) ? date : uptime;
}

std::optional<double> unix_ms_of(std::string_view text) {
  double number = 0;
  if (std::from_chars(text.data(), text.data() + text.size(), number).ptr != text.data() + text.size()) return std::nullopt;
  const NumberFormat format = format_of_number(number, ClockKind::kUnknown, 0);
  return format.is_date && number * format.unit_ms >= kUnixMsMin ? std::optional(number * format.unit_ms) : std::nullopt;
}

bool is_continuous(double before, double number) { return number <= 2 * before && before <= 2 * number; }

bool is_unlikely_date(double ms) { return ms < kLikelyMsMin || ms > present_ms() + kYearMs; }

std::optional<double> NumberClock::pacing_unit(double number, SteadyTime at, double factor) const {
  const double elapsed_ms = Millis(at - anchor_at_).count();
  for (const double unit : kUnitsMs) {
    const double step_ms = (number - anchor_) * unit;
    if (unit != format_.unit_ms && step_ms <= factor * elapsed_ms && elapsed_ms <= factor * step_ms) return unit;
  }
  return std::nullopt;
}

void NumberClock::check_pace(double number, SteadyTime at) {
  const Millis elapsed = at - anchor_at_;
  if (number == anchor_ || elapsed < (is_doubtful_ ? kDoubtfulPaceTime : kPaceTime)) return;
  if (const auto unit = pacing_unit(number, at, is_doubtful_ ? kDoubtfulPaceFactor : kPaceFactor)) {
    offset_ms_ = *last_ * (format_.unit_ms - *unit);
    format_ = {*unit, false};
    checks_left_ = 0;
  } else if (elapsed >= kPaceTime) {
    --checks_left_;
    anchor_ = number;
    anchor_at_ = at;
  }
  is_doubtful_ = is_doubtful_ && checks_left_ > 0;
}

std::optional<ReadingTime> NumberClock::read(double number, ClockKind stated, double unit_ms, const ReadingArrival& arrival,
                                             bool is_batch) {
  const NumberFormat suggested = format_of_number(number, stated, unit_ms);
  if (!(std::abs(number) < 1e20) || (suggested.is_date && std::abs(number * suggested.unit_ms) > kDateMsMax)) return std::nullopt;
  const bool decides = !last_ || (suggested != suggested_ && !is_continuous(*last_, number));
  if (decides) {
    *this = NumberClock();
    format_ = suggested_ = suggested;
    const double ms = number * format_.unit_ms;
    const bool is_today = format_.is_date && arrival.wall_ms && std::abs(ms - *arrival.wall_ms) <= kDayMs;
    checks_left_ = arrival.at && stated != ClockKind::kUnix && unit_ms == 0 && !is_today ? kPaceChecks : 0;
    is_doubtful_ = checks_left_ > 0 && format_.is_date && is_unlikely_date(ms);
    anchor_ = number;
    anchor_at_ = arrival.at.value_or(SteadyTime());
  } else if (checks_left_ > 0 && arrival.at && arrival.at != arrived_) {
    check_pace(number, *arrival.at);
  }
  last_ = number;
  arrived_ = arrival.at;
  // Until that is settled, the time of arrival is the better date.
  const bool may_be_uptime = is_doubtful_ && arrival.at &&
                             (number == anchor_ ? !is_batch && checks_left_ == kPaceChecks
                                                : pacing_unit(number, *arrival.at, kSuspectPaceFactor).has_value());
  return ReadingTime{offset_ms_ + number * format_.unit_ms, format_.is_date && !may_be_uptime};
}

}  // namespace tideline::series
