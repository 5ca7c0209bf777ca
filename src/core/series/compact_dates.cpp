#include "core/series/compact_dates.h"

#include <cmath>
#include <optional>
#include <string>
#include <utility>

#include "core/series/time_cells.h"
#include "core/series/time_parts.h"

namespace tideline::series {
namespace {

constexpr std::size_t kDayDigits = 8;
constexpr std::size_t kSecondDigits = 14;
constexpr std::size_t kMillisecondDigits = 17;

std::optional<std::string> with_full_year(std::string_view text) {
  // A data frame with a missing value writes whole numbers so.
  if (text.ends_with(".0")) text.remove_suffix(2);
  const std::size_t size = text.size();
  const bool fits = size == kMillisecondDigits || (size >= kDayDigits && size <= kSecondDigits && size % 2 == 0);
  if (!fits || !is_whole_number(text) || !(text.starts_with("19") || text.starts_with("20"))) return std::nullopt;
  std::string date(text);
  if (size == kMillisecondDigits)
    date.insert(kSecondDigits, ".");
  else if (size > kDayDigits)
    date.resize(kSecondDigits, '0');
  date = size == kDayDigits ? date.insert(6, "-").insert(4, "-") : date.insert(kDayDigits, "T");
  return is_time_cell(date) ? std::optional(std::move(date)) : std::nullopt;
}

// DDMMYYYY or MMDDYYYY, perhaps with hhmm or hhmmss, from 2010 to 2039.
std::optional<std::string> with_year_last(std::string_view text) {
  if ((text.size() != kDayDigits && text.size() != 12 && text.size() != kSecondDigits) || !is_whole_number(text))
    return std::nullopt;
  if (const std::string_view year = text.substr(4, 4); year < "2010" || year > "2039") return std::nullopt;
  std::string date(text);
  if (text.size() == kSecondDigits) date.insert(12, ":");
  if (text.size() > kDayDigits) date.insert(10, ":").insert(kDayDigits, " ");
  date.insert(4, "/").insert(2, "/");
  return is_time_cell(date) ? std::optional(std::move(date)) : std::nullopt;
}

// YYMMDDhhmm and YYMMDDhhmmss from 2021 on, which is no Unix time of today. The day may be first too, so the order stays open.
std::optional<std::string> with_short_year(std::string_view text) {
  if ((text.size() != 10 && text.size() != 12) || !is_whole_number(text) || text < "21") return std::nullopt;
  std::string date(text);
  if (date.size() == 12) date.insert(10, ":");
  date.insert(8, ":").insert(6, " ").insert(4, "/").insert(2, "/");
  return parse_time_cell(date, DateOrder::kYearFirst) ? std::optional(std::move(date)) : std::nullopt;
}

// YYMMDD.
std::optional<std::string> as_short_day(std::string_view text) {
  return text.size() == 6 && is_whole_number(text) ? with_full_year("20" + std::string(text)) : std::nullopt;
}

// Whether two days as YYYY-MM-DD are the last of a month and the first of the next, in either order.
bool is_turn_of_month(const std::string& one, const std::string& other) {
  constexpr std::size_t kMonthEnd = 7;
  if (one.compare(0, kMonthEnd, other, 0, kMonthEnd) == 0) return false;
  const auto first = parse_time_cell(one, DateOrder::kYearFirst), second = parse_time_cell(other, DateOrder::kYearFirst);
  return first && second && std::abs(first->ms.back().value_or(0) - second->ms.back().value_or(0)) == kDayMs;
}

}  // namespace

bool is_compact_date(std::string_view text) { return with_full_year(text).has_value(); }

CompactDates::CompactDates(const ReadingFormat& format)
    : is_stated_(format.clock != ClockKind::kUnknown || format.time_unit_ms > 0) {}

bool CompactDates::is_open(const Reading& reading) const {
  return !is_stated_ && reading.written && reading.written->number && reading.written->unit_ms == 0;
}

void CompactDates::count(const Reading& reading, bool is_file) {
  if (!is_open(reading)) return;
  const std::string& text = reading.written->text;
  const bool has_short_year = is_file && with_short_year(text), has_year_last = is_file && with_year_last(text);
  ++(is_compact_date(text) || has_short_year || has_year_last ? dates_ : others_);
  year_last_lead_ += int{has_year_last} - int{has_short_year};
  std::optional<std::string> day = is_file && may_be_short_days_ ? as_short_day(text) : std::nullopt;
  may_be_short_days_ = day.has_value();
  are_short_days_ = day && (are_short_days_ || is_turn_of_month(last_day_, *day));
  if (day) last_day_ = std::move(*day);
}

void CompactDates::convert(Reading& reading) const {
  if (!are_dates() || !is_open(reading)) return;
  std::optional<std::string> date = are_short_days_ ? as_short_day(reading.written->text) : with_full_year(reading.written->text);
  if (!date) date = year_last_lead_ > 0 ? with_year_last(reading.written->text) : with_short_year(reading.written->text);
  if (!date) return;
  reading.written->text = std::move(*date);
  reading.written->number.reset();
}

}  // namespace tideline::series
