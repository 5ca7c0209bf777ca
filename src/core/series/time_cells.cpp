#include "core/series/time_cells.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>
#include <ctime>
#include <limits>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/characters.h"
#include "core/base/text.h"

namespace tideline::series {
namespace {

constexpr std::array<std::string_view, 12> kMonths{"january", "february", "march",     "april",   "may",      "june",
                                                   "july",    "august",   "september", "october", "november", "december"};
constexpr std::array<std::string_view, 7> kWeekdays{"monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"};
constexpr std::array<std::string_view, 11> kTimeNames{"@timestamp", "time",         "timestamp",   "ts",
                                                      "datetime",   "date time",    "date",        "date/time",
                                                      "last seen",  "last changed", "last updated"};
constexpr std::array<std::string_view, 5> kTimeNameUnits{" s", " ms", " us", " ns", " utc"};
constexpr std::array<std::pair<std::string_view, double>, 6> kUnitWords{
    {{"s", 1e3}, {"ms", 1}, {"millis", 1}, {"us", 1e-3}, {"micros", 1e-3}, {"ns", 1e-6}}};

// Positions in TimeCell::ms.
constexpr std::size_t kDayFirst = 0, kMonthFirst = 1, kYearFirst = 2;
constexpr std::array<std::string_view, 3> kFirstParts{"day", "month", "year"};
using DatesByOrder = std::array<std::optional<double>, 3>;

constexpr int kZoneMinutesMax = 14 * 60;
constexpr std::string_view kDigits = "0123456789";

// Removes the digits at the start. Nothing unless there are 1 to `most`.
std::optional<int> take_digits(std::string_view& text, std::size_t most) {
  const std::size_t count = std::min(text.find_first_not_of(kDigits), text.size());
  if (count == 0 || count > most) return std::nullopt;
  int number = 0;
  for (const char digit : text.substr(0, count)) number = 10 * number + (digit - '0');
  text.remove_prefix(count);
  return number;
}

bool take_word(std::string_view& text, std::string_view word) {
  if (!text.starts_with(word)) return false;
  text = trim_blanks(text.substr(word.size()));
  return true;
}

struct TimeOfDay {
  double ms = 0;
  std::optional<int> zone_minutes;
  double period_ms = kDayMs;
};

// "10:00", "10:00:01.5 pm", "10:00:01+02:00", in lower case.
std::optional<TimeOfDay> time_of_day(std::string_view text) {
  auto hour = take_digits(text, 2);
  if (!hour || !take_word(text, ":")) return std::nullopt;
  const auto minute = take_digits(text, 2);
  const bool has_seconds = take_word(text, ":");
  const auto second = has_seconds ? take_digits(text, 2) : 0;
  if (!minute || !second || *minute > 59 || *second > 60) return std::nullopt;
  double fraction = 0;
  if (take_word(text, ".") || take_word(text, ",")) {
    for (double unit = 100; !text.empty() && kDigits.find(text.front()) != std::string_view::npos; unit /= 10) {
      fraction += unit * (text.front() - '0');
      text.remove_prefix(1);
    }
    // Excel shows times with fractions as minutes and seconds.
    if (!has_seconds)
      return text.empty() ? std::optional(TimeOfDay{1e3 * (60 * *hour + *minute) + fraction, {}, kHourMs}) : std::nullopt;
  }
  text = trim_blanks(text);
  const bool is_pm = take_word(text, "pm") || take_word(text, "p.m.") || take_word(text, "p");
  if (is_pm || take_word(text, "am") || take_word(text, "a.m.") || take_word(text, "a")) {
    if (*hour > (is_pm ? 23 : 12)) return std::nullopt;
    hour = *hour % 12 + (is_pm ? 12 : 0);
  }
  if (*hour > 24) return std::nullopt;
  TimeOfDay time{1e3 * (3600 * *hour + 60 * *minute + *second) + fraction, {}};
  // An interval counts from its start.
  if (text.starts_with("- ") && text.find(':') != std::string_view::npos) return time;
  if (take_word(text, "z") || take_word(text, "utc") || take_word(text, "gmt")) time.zone_minutes = 0;
  if (const bool is_west = take_word(text, "-"); is_west || take_word(text, "+")) {
    const bool is_compact = text.size() == 4 && text.find(':') == std::string_view::npos;
    const auto first = take_digits(text, is_compact ? 4 : 2);
    const auto minutes = take_word(text, ":") ? take_digits(text, 2) : 0;
    if (!first || !minutes) return std::nullopt;
    time.zone_minutes = (is_west ? -1 : 1) * (is_compact ? *first / 100 * 60 + *first % 100 : 60 * *first + *minutes);
  }
  return text.empty() ? std::optional(time) : std::nullopt;
}

std::optional<double> day_ms(int year, int month, int day) {
  if (month < 1 || month > 12 || day < 1 || day > 31) return std::nullopt;
  if (year < 100) year += year < 70 ? 2000 : 1900;
  const std::chrono::year_month_day date{std::chrono::year(year), std::chrono::month(static_cast<unsigned>(month)),
                                         std::chrono::day(static_cast<unsigned>(day))};
  if (!date.ok() || year < 1900) return std::nullopt;
  return kDayMs * static_cast<double>(std::chrono::sys_days(date).time_since_epoch().count());
}

TimeCell dates_in(std::string_view text, DateOrder stated) {
  std::vector<int> numbers;
  int month = 0;
  bool is_month_first = false;
  std::vector<std::size_t> digits;
  const bool has_dots = text.find('.') != std::string_view::npos;
  while (!text.empty()) {
    const std::size_t letters = std::min(text.find_first_not_of("abcdefghijklmnopqrstuvwxyz"), text.size());
    const std::size_t before = text.size();
    if (letters > 0) {
      const std::string_view word = text.substr(0, letters);
      const auto is_named = [&](std::string_view name) { return letters >= 3 && name.starts_with(word); };
      if (const auto* found = std::ranges::find_if(kMonths, is_named); found != kMonths.end()) {
        month = static_cast<int>(found - kMonths.begin()) + 1;
        is_month_first = numbers.empty();
      } else if (std::ranges::none_of(kWeekdays, is_named) && word != "t" && word != "at" && word != "st" && word != "nd" &&
                 word != "rd" && word != "th") {
        return {};
      }
      text.remove_prefix(letters);
    } else if (const auto number = take_digits(text, 4)) {
      digits.push_back(before - text.size());
      numbers.push_back(*number);
    } else if (std::string_view(" ,./-_@").find(text.front()) != std::string_view::npos) {
      text.remove_prefix(1);
    } else {
      return {};
    }
  }
  if (numbers.size() != (month > 0 ? 2U : 3U)) return {};
  const int first = numbers.front(), middle = month > 0 ? month : numbers[1], last = numbers.back();
  const auto in_any_order = [](std::optional<double> ms) { return TimeCell{.ms = {ms, ms, ms}}; };
  if (digits.front() == 4) return in_any_order(day_ms(first, middle, last));
  const bool may_begin_with_year = digits.front() == 2 && digits.back() <= 2 && !is_month_first;
  if (month > 0 && !may_begin_with_year) return in_any_order(day_ms(last, month, first));
  TimeCell cell{.is_usually_day_first = has_dots || month > 0};
  if (digits.back() > 1) {
    cell.ms[kDayFirst] = day_ms(last, middle, first);
    if (month > 0) cell.ms[kMonthFirst] = cell.ms[kDayFirst];
    if (month == 0 && (!has_dots || stated == DateOrder::kMonthFirst)) cell.ms[kMonthFirst] = day_ms(last, first, middle);
  }
  // "30.02.24" is a mistake, and no date of 2030.
  if (may_begin_with_year && (!cell.is_usually_day_first || cell.ms[kDayFirst] || stated == DateOrder::kYearFirst))
    cell.ms[kYearFirst] = day_ms(first, middle, last);
  return cell;
}

// Of the local zone at that moment, east of UTC.
double local_offset_ms(double utc_ms) {
  const auto seconds = static_cast<std::time_t>(std::floor(utc_ms / 1e3));
  std::tm parts{};
  return ::localtime_r(&seconds, &parts) != nullptr ? 1e3 * static_cast<double>(parts.tm_gmtoff) : 0;
}

std::bitset<3> orders_of(const DatesByOrder& dates) {
  std::bitset<3> orders;
  for (std::size_t order = 0; order < dates.size(); ++order) orders[order] = dates[order].has_value();
  return orders;
}

// Readings that pass midnight are hours apart in the right order, and a month or a year in a wrong one. Dates without such a step
// may be daily or monthly, but a step of a year beside one of days rules out only the year in front.
std::bitset<3> orders_by_step(std::bitset<3> orders, const DatesByOrder& from, const DatesByOrder& to) {
  std::array<double, 3> steps{};
  double least = std::numeric_limits<double>::infinity();
  for (std::size_t order = 0; order < steps.size(); ++order) {
    if (!orders[order] || !from[order] || !to[order]) continue;
    steps[order] = std::abs(*to[order] - *from[order]);
    least = std::min(least, steps[order]);
  }
  for (std::size_t order = 0; order < steps.size(); ++order)
    if ((least <= kDayMs / 2 && steps[order] >= 27 * kDayMs) ||
        (order == kYearFirst && least <= 32 * kDayMs && steps[order] >= 360 * kDayMs))
      orders.reset(order);
  return orders;
}

// "20240102t100000z", "20240102_1000", "20240102100000" and "2.1.2024 10.00.00" with colons, and separators in the date.
std::string expanded_time(std::string text) {
  const auto digits_at = [&](std::size_t at) { return std::min(text.find_first_not_of(kDigits, at), text.size()) - at; };
  if (digits_at(0) == 14 && (text.starts_with("19") || text.starts_with("20"))) text.insert(8, "t");
  if (text.size() >= 13 && digits_at(0) == 8 && std::string_view("t _-").find(text[8]) != std::string_view::npos) {
    // After a space, digits alone may be a value in the next column.
    const std::size_t digits = text[8] == ' ' ? 0 : digits_at(9);
    if (digits == 6) text.insert(13, ":");
    if (digits == 6 || digits == 4) text.insert(11, ":");
    if (text.find(':') != std::string::npos) return text.insert(6, "-").insert(4, "-");
  }
  const std::size_t space = text.find(' ', text.find_first_of(kDigits));
  if (space == std::string::npos || text.find(':') != std::string::npos) return text;
  const std::size_t dot = space + 1 + digits_at(space + 1);
  if (dot + 6 <= text.size() && text[dot] == '.' && text[dot + 3] == '.' && digits_at(dot + 1) == 2 && digits_at(dot + 4) == 2)
    text[dot] = text[dot + 3] = ':';
  return text;
}

// "2024-01-31 10:00:00", also with a T, a fraction or a Z: the times of most long files, without a copy.
std::optional<TimeCell> plain_iso_time(std::string_view cell) {
  constexpr std::string_view kForm = "0000-00-00 00:00:00";
  const auto is_digit = [](char each) { return each >= '0' && each <= '9'; };
  const auto fits = [&](char form, char each) {
    return form == '0' ? is_digit(each) : each == form || (form == ' ' && each == 'T');
  };
  if (!std::ranges::equal(kForm, cell.substr(0, kForm.size()), fits)) return std::nullopt;
  const auto two = [&](std::size_t at) { return 10 * (cell[at] - '0') + (cell[at + 1] - '0'); };
  const std::optional<double> day = day_ms(100 * two(0) + two(2), two(5), two(8));
  if (!day || two(11) > 24 || two(14) > 59 || two(17) > 60) return std::nullopt;
  std::size_t at = kForm.size();
  double fraction = 0;
  if (cell.substr(at).starts_with('.'))
    for (double unit = 100; ++at < cell.size() && is_digit(cell[at]); unit /= 10) fraction += unit * (cell[at] - '0');
  const bool is_utc = cell.substr(at) == "Z";
  if (at < cell.size() && !is_utc) return std::nullopt;
  const double ms = *day + (1e3 * (3600 * two(11) + 60 * two(14) + two(17)) + fraction);
  return TimeCell{.kind = is_utc ? TimeCell::Kind::kUtc : TimeCell::Kind::kLocal, .ms = {ms, ms, ms}, .has_time_of_day = true};
}

}  // namespace

std::optional<TimeCell> parse_time_cell(std::string_view cell, DateOrder stated) {
  if (cell.size() > kTimeBytesMax) return std::nullopt;
  if (const auto plain = plain_iso_time(cell)) return plain;
  const std::string text = expanded_time(lower_case(trim_blanks(cell)));
  const std::size_t colon = text.find(':');
  TimeOfDay time;
  std::size_t date_end = text.size();
  if (colon != std::string::npos) {
    date_end = colon == 0 ? 0 : text.find_last_not_of(kDigits, colon - 1) + 1;
    const auto parsed = time_of_day(std::string_view(text).substr(date_end));
    if (!parsed) return std::nullopt;
    time = *parsed;
    if (date_end == 0)
      return TimeCell{.kind = TimeCell::Kind::kTimeOfDay, .ms = {time.ms, time.ms, time.ms}, .period_ms = time.period_ms};
  }
  TimeCell date = dates_in(std::string_view(text).substr(0, date_end), stated);
  date.has_time_of_day = colon != std::string::npos;
  date.zone_minutes = time.zone_minutes.value_or(0);
  if (time.zone_minutes) date.kind = TimeCell::Kind::kUtc;
  if (stated != DateOrder::kUnknown) {
    const std::optional<double> only = date.ms[static_cast<std::size_t>(stated) - 1];
    date.ms.fill(only);
  }
  for (std::optional<double>& ms : date.ms)
    if (ms) *ms += time.ms - 60'000.0 * time.zone_minutes.value_or(0);
  return orders_of(date.ms).any() ? std::optional(date) : std::nullopt;
}

bool is_time_name(std::string_view name) {
  if (name.size() > kTimeBytesMax) return false;
  std::string normal = lower_case(trim_blanks(name.substr(0, name.find_first_of("(["))));
  std::ranges::replace(normal, '_', ' ');
  for (const std::string_view unit : kTimeNameUnits)
    if (normal.ends_with(unit)) normal.resize(normal.size() - unit.size());
  return std::ranges::find(kTimeNames, trim_blanks(normal)) != kTimeNames.end();
}

double unit_ms_of_name(std::string_view name) {
  if (name.size() > kTimeBytesMax) return 0;
  const std::string lower = lower_case(name.substr(0, name.find_last_not_of(" )]") + 1));
  const std::string_view word = std::string_view(lower).substr(lower.find_last_of(" _([") + 1);
  const auto* found = std::ranges::find(kUnitWords, word, &std::pair<std::string_view, double>::first);
  return found == kUnitWords.end() ? 0 : found->second;
}

bool is_time_cell(std::string_view cell) { return parse_time_cell(cell, DateOrder::kUnknown).has_value(); }

std::optional<int> parse_zone(std::string_view text) {
  const auto time = time_of_day("0:00:00 " + lower_case(text));
  return time && time->zone_minutes && std::abs(*time->zone_minutes) <= kZoneMinutesMax ? time->zone_minutes : std::nullopt;
}

std::optional<int> zone_of_name(std::string_view name) {
  if (name.size() > kTimeBytesMax) return std::nullopt;
  std::string lower = lower_case(name);
  constexpr std::string_view kMinus = "\u2212";
  if (const std::size_t minus = lower.find(kMinus); minus != std::string::npos) lower.replace(minus, kMinus.size(), "-");
  for (const std::string_view word : {"mgmt", "outcome"})
    if (const std::size_t found = lower.find(word); found != std::string::npos) lower.erase(found, word.size());
  const std::size_t at = std::min(lower.find("utc"), lower.find("gmt"));
  if (at == std::string::npos) return std::nullopt;
  // No word ends in "utc", but abbreviations such as "segmt" end in "gmt".
  const std::string before = lower.substr(0, at);
  const bool follows_word = at > 0 && before.back() >= 'a' && before.back() <= 'z';
  if (lower[at] == 'g' && follows_word && !before.ends_with("time") && !before.ends_with("date") && !before.ends_with("stamp"))
    return kUnclearZone;
  // "Etc/GMT+5" lies west.
  if (at > 0 && lower[at - 1] == '/') return kUnclearZone;
  const std::string zone = lower.substr(at, lower.find_first_not_of("0123456789+-: ", at + 3) - at);
  // Any other word may change its meaning, as in "GMT/BST".
  std::string rest = lower.substr(at + zone.size());
  std::erase_if(rest, [](char each) { return std::string_view(" _)]>").find(each) != std::string_view::npos; });
  if (!rest.empty() && !is_time_name(rest)) return kUnclearZone;
  return zone.find_first_of(kDigits) == std::string::npos ? 0 : parse_zone(trim_blanks(zone)).value_or(kUnclearZone);
}

bool DateOrders::narrow(const TimeCell& cell, const std::optional<TimeCell>& previous, std::optional<double> wall_ms) {
  const std::bitset<3> fitting = possible_ & orders_of(cell.ms);
  if (fitting.none()) return false;
  possible_ = previous ? orders_by_step(fitting, previous->ms, cell.ms) : fitting;
  std::bitset<3> today;
  for (std::size_t order = 0; wall_ms && order < today.size(); ++order)
    today[order] = possible_[order] && std::abs(*cell.ms[order] - *wall_ms) <= kDayMs;
  if (today.any()) possible_ = today;
  return true;
}

std::optional<double> DateOrders::choose(const TimeCell& cell) const {
  if (cell.is_usually_day_first && cell.ms[kDayFirst] && (possible_[kDayFirst] || possible_[kMonthFirst]))
    return cell.ms[kDayFirst];
  std::optional<double> chosen;
  for (std::size_t order = 0; order < cell.ms.size(); ++order) {
    if (!possible_[order] || !cell.ms[order]) continue;
    if (chosen && chosen != cell.ms[order]) return std::nullopt;
    chosen = cell.ms[order];
  }
  return chosen;
}

std::string DateOrders::why_ambiguous(const TimeCell& cell, std::string_view text) const {
  std::vector<std::string_view> parts;
  for (std::size_t order = 0; order < cell.ms.size(); ++order)
    if (possible_[order] && cell.ms[order]) parts.push_back(kFirstParts[order]);
  return fmt::format("'{}' may have the {} first: set `dates: {}-first`", printable(text), fmt::join(parts, " or the "),
                     fmt::join(parts, "-first` or `dates: "));
}

std::string DateOrders::why_unfit(std::string_view text) const {
  std::vector<std::string_view> parts;
  for (std::size_t order = 0; order < possible_.size(); ++order)
    if (possible_[order]) parts.push_back(kFirstParts[order]);
  return fmt::format("'{}' does not have the {} first, as earlier dates do: correct it, or set `dates`", printable(text),
                     fmt::join(parts, " or the "));
}

std::optional<Moments> moments_of(const TimeCell& cell, double ms, std::optional<int> zone_minutes) {
  if (cell.kind != TimeCell::Kind::kLocal) return Moments{ms, ms};
  if (zone_minutes) return Moments{ms - 60'000.0 * *zone_minutes, ms - 60'000.0 * *zone_minutes};
  // No zone changes its offset twice within two days.
  const double before = local_offset_ms(ms - kDayMs), after = local_offset_ms(ms + kDayMs);
  if (before == after) return Moments{ms - before, ms - before};
  const bool fits_before = local_offset_ms(ms - before) == before, fits_after = local_offset_ms(ms - after) == after;
  if (cell.has_time_of_day && fits_before == fits_after)
    return fits_before ? std::optional(Moments{ms - before, ms - after}) : std::nullopt;
  // Some zones change at midnight, and the day exists all the same.
  const double utc_ms = ms - (fits_after && !fits_before ? after : before);
  return Moments{utc_ms, utc_ms};
}

Result<std::optional<int>> zone_of(const TimeCell& cell, const WrittenTime& written, const ReadingFormat& format) {
  if (cell.zone_minutes < -kZoneMinutesMax) return Error{ErrorCode::kInvalidArgument, why_interval(written.text)};
  if (format.zone_minutes == kLocalZone || cell.kind != TimeCell::Kind::kLocal) return std::optional<int>();
  if (format.zone_minutes) return format.zone_minutes;
  if (written.zone_minutes != kUnclearZone) return written.zone_minutes;
  return Error{ErrorCode::kInvalidArgument,
               "the zone in the time's name is unclear: set `time_zone` to UTC, local or an offset such as +01:00"};
}

std::string why_interval(std::string_view text) {
  return fmt::format("'{}' seems to be an interval, but would be read as a time with a zone: put spaces around the dash",
                     printable(text));
}

std::string why_skipped(std::string_view text) {
  return fmt::format(
      "'{}' does not exist in local time, since summer time begins: set the sensor's `time_zone`, such as UTC or +01:00",
      printable(text));
}

std::string why_repeated(std::string_view text) {
  return fmt::format(
      "'{}' occurs twice as summer time ends, and the order of the readings does not show which is meant: set `repeated_hour: "
      "first` or `repeated_hour: second`, or `time_zone` for a clock without summer time",
      printable(text));
}

}  // namespace tideline::series
