#include "core/series/time_cells.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <limits>
#include <tuple>
#include <utility>
#include <vector>

#include <cctz/time_zone.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/series/time_zones.h"

namespace tideline::series {
namespace {

constexpr std::array<std::string_view, 12> kTimeNames{"@timestamp", "time",      "timestamp",    "time stamp",
                                                      "ts",         "datetime",  "date time",    "date",
                                                      "date/time",  "last seen", "last changed", "last updated"};
constexpr std::array<std::string_view, 5> kTimeNameUnits{" s", " ms", " us", " ns", " utc"};
constexpr std::array<std::pair<std::string_view, double>, 6> kUnitWords{
    {{"s", 1e3}, {"ms", 1}, {"millis", 1}, {"us", 1e-3}, {"micros", 1e-3}, {"ns", 1e-6}}};

// Positions in TimeCell::ms.
constexpr std::size_t kDayFirst = 0, kMonthFirst = 1, kYearFirst = 2;
constexpr std::array<std::string_view, 3> kFirstParts{"day", "month", "year"};
using DatesByOrder = std::array<std::optional<double>, 3>;

constexpr std::string_view kDigits = "0123456789";
// The years 1900 to 9999.
constexpr double kCellMsMin = -2'208'988'800'000, kCellMsMax = 253'402'300'800'000;

// With a dash for any separator, and a bit for each order that it stands for.
constexpr auto kDatePatterns = std::to_array<std::pair<std::string_view, unsigned>>({{"%E4Y-%m-%d", 7},
                                                                                     {"%d-%m-%E4Y", 1},
                                                                                     {"%m-%d-%E4Y", 2},
                                                                                     {"%d-%m-%y", 1},
                                                                                     {"%m-%d-%y", 2},
                                                                                     {"%y-%m-%d", 4},
                                                                                     {"%E4Y-%b-%d", 7},
                                                                                     {"%d-%b-%E4Y", 7},
                                                                                     {"%b-%d-%E4Y", 7},
                                                                                     {"%b-%d-%y", 7},
                                                                                     {"%d-%b-%y", 3},
                                                                                     {"%y-%b-%d", 4}});

// Since 1970, as UTC unless the pattern has an offset.
std::optional<double> ms_by(std::string_view pattern, std::string_view text) {
  cctz::time_point<Millis> time;
  if (text.find('\0') != std::string_view::npos || !cctz::parse(std::string(pattern), std::string(text), {}, &time)) return {};
  const double ms = time.time_since_epoch().count();
  return ms >= kCellMsMin && ms < kCellMsMax ? std::optional(ms) : std::nullopt;
}

// Removes the characters at the start that are among `kinds`, and the blanks behind them.
std::string_view take_run(std::string_view& text, std::string_view kinds) {
  const std::string_view run = text.substr(0, text.find_first_not_of(kinds));
  text = trim_blanks(text.substr(run.size()));
  return run;
}

TimeCell dates_in(std::string_view text, DateOrder stated) {
  const bool has_dots = text.find('.') != std::string_view::npos;
  std::vector<std::string_view> words;
  while (take_run(text, " ,./-_@"), !text.empty()) {
    const std::string_view word = take_run(text, text.front() <= '9' ? kDigits : "abcdefghijklmnopqrstuvwxyz");
    if (word.empty()) return {};
    const bool is_filler = word == "t" || word == "at" || word == "st" || word == "nd" || word == "rd" || word == "th";
    if (!is_filler && (word.front() <= '9' || !ms_by("%a", word))) words.push_back(word == "sept" ? "sep" : word);
  }
  if (words.size() != 3) return {};
  const std::string date = fmt::format("{}", fmt::join(words, "-"));
  TimeCell cell{.is_usually_day_first = has_dots || words[1].front() > '9'};
  for (const auto& [pattern, orders] : kDatePatterns) {
    if ((pattern.starts_with("%y") && words[0].size() != 2) || (pattern.ends_with("%y") && words[2].size() != 2)) continue;
    const std::optional<double> ms = ms_by(pattern, date);
    if (ms && orders == 7) return {.ms = {ms, ms, ms}};
    for (std::size_t order = 0; ms && order < cell.ms.size(); ++order)
      if (std::bitset<3>(orders)[order]) cell.ms[order] = ms;
  }
  if (has_dots && words[1].front() <= '9' && stated != DateOrder::kMonthFirst) cell.ms[kMonthFirst].reset();
  // "30.02.24" is a mistake, and no date of 2030.
  if (cell.is_usually_day_first && !cell.ms[kDayFirst] && stated != DateOrder::kYearFirst) cell.ms[kYearFirst].reset();
  return cell;
}

// "10:00" or "10:00:01.5 pm", which it removes.
std::optional<TimeCell> take_time_of_day(std::string_view& text) {
  std::string clock(take_run(text, "0123456789:.,"));
  std::ranges::replace(clock, ',', '.');
  const bool has_seconds = std::ranges::count(clock, ':') > 1, is_day_end = clock.starts_with("24:");
  // Excel shows times with fractions as minutes and seconds.
  const bool has_hours = has_seconds || clock.find('.') == std::string::npos;
  if (has_hours && is_day_end) clock.replace(0, 2, "00");
  std::optional<double> ms = ms_by(has_seconds ? "%H:%M:%E*S" : has_hours ? "%H:%M" : "%M:%E*S", clock);
  if (!ms) return std::nullopt;
  if (has_hours && is_day_end) *ms += kDayMs;
  const std::string word = lower_case(text.substr(0, text.find_first_of(" +-")));
  if (const bool is_pm = word == "pm" || word == "p.m." || word == "p"; is_pm || word == "am" || word == "a.m." || word == "a") {
    if (*ms >= (is_pm ? 24 : 13) * kHourMs) return std::nullopt;
    ms = std::fmod(*ms, kDayMs / 2) + (is_pm ? kDayMs / 2 : 0);
    text = trim_blanks(text.substr(word.size()));
  }
  return TimeCell{.kind = TimeCell::Kind::kTimeOfDay, .ms = {ms, ms, ms}, .period_ms = has_hours ? kDayMs : kHourMs};
}

// What follows a time of day: "Z", "+0100 CET", "+01:00[Europe/Prague]" or "CET". False for other text.
bool read_zone(std::string_view text, TimeCell& cell) {
  // An interval counts from its start.
  if (text.empty() || (text.starts_with("- ") && text.find(':') != std::string_view::npos)) return true;
  std::optional<int> minutes = offset_minutes(text);
  if (!minutes && text.find_first_of("+-Z") <= 3) minutes = offset_minutes(text.substr(0, text.find_first_of(" [")));
  if (minutes) cell.kind = TimeCell::Kind::kUtc;
  cell.zone_minutes = minutes.value_or(0);
  if (!minutes) cell.zone = text;
  return minutes || is_zone_name(text);
}

std::bitset<3> orders_of(const DatesByOrder& dates) {
  std::bitset<3> orders;
  for (std::size_t order = 0; order < dates.size(); ++order) orders[order] = dates[order].has_value();
  return orders;
}

std::vector<std::string_view> first_parts(std::bitset<3> orders) {
  std::vector<std::string_view> parts;
  for (std::size_t order = 0; order < orders.size(); ++order)
    if (orders[order]) parts.push_back(kFirstParts[order]);
  return parts;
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

// "20240102T100000Z", "20240102_1000", "20240102100000" and "2.1.2024 10.00.00" with colons, and separators in the date.
std::string expanded_time(std::string text) {
  const auto digits_at = [&](std::size_t at) { return std::min(text.find_first_not_of(kDigits, at), text.size()) - at; };
  if (digits_at(0) == 14 && (text.starts_with("19") || text.starts_with("20"))) text.insert(8, "t");
  if (text.size() >= 13 && digits_at(0) == 8 && std::string_view("Tt _-").find(text[8]) != std::string_view::npos) {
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

std::optional<TimeCell> parse_usual(std::string_view cell, DateOrder stated) {
  const std::string text = expanded_time(std::string(trim_blanks(cell)));
  const std::size_t colon = text.find(':');
  const std::size_t date_end = colon == std::string::npos ? text.size() : text.find_last_not_of(kDigits, colon - 1) + 1;
  std::string day = lower_case(std::string_view(text).substr(0, date_end));
  std::string_view rest = std::string_view(text).substr(date_end);
  const std::optional<TimeCell> time = rest.empty() ? TimeCell{.ms = {0.0}} : take_time_of_day(rest);
  if (!time) return std::nullopt;
  // `date` and Java write the year last.
  if (const std::size_t last = rest.rfind(' ') + 1; rest.size() == last + 4 && is_whole_number(rest.substr(last))) {
    day += rest.substr(last);
    rest = trim_blanks(rest.substr(0, last));
  }
  // Most rows have the date of the previous one.
  thread_local std::pair<std::pair<std::string, DateOrder>, TimeCell> latest;
  if (latest.first.first != day || latest.first.second != stated) latest = {{day, stated}, dates_in(day, stated)};
  TimeCell date = latest.second;
  if (!read_zone(rest, date)) return std::nullopt;
  if (day.empty()) return text.empty() ? std::nullopt : time;
  date.has_time_of_day = colon != std::string::npos;
  if (stated != DateOrder::kUnknown) date.ms.fill(std::optional(date.ms[static_cast<std::size_t>(stated) - 1]));
  for (std::optional<double>& ms : date.ms)
    if (ms) *ms += time->ms[0].value_or(0) - 60'000.0 * date.zone_minutes;
  return orders_of(date.ms).any() ? std::optional(date) : std::nullopt;
}

std::string zone_in_pattern(const std::string& pattern) {
  thread_local std::pair<std::string, std::string> latest;
  if (latest.first == pattern) return latest.second;
  std::string fixed = pattern;
  for (std::size_t at = 0; (at = fixed.find('%', at)) != std::string::npos;)
    fixed.replace(at, fixed.find_first_not_of(".:/-", at + 2) - at, " ");
  latest = {pattern, zone_in_name(fixed)};
  return latest.second;
}

std::optional<TimeCell> parse_by_pattern(std::string_view cell, std::string pattern) {
  const auto has = [&](std::string_view part) { return pattern.find(part) != std::string::npos; };
  // Fixed text may be a zone, as in "%H:%M:%SZ" or "UTC %F".
  const std::string named = zone_in_pattern(pattern);
  const std::string ending(trim_blanks(std::string_view(pattern).substr(std::min(pattern.rfind('%') + 2, pattern.size()))));
  // As Python writes fractions. An offset may have a colon, and a year may have digits behind it.
  for (const auto& [written, read] : {std::pair{"%f", "%E*f"}, {"%z", "%Ez"}, {"%Y", "%E4Y"}})
    if (has(written)) pattern.replace(pattern.find(written), 2, read);
  const std::optional<double> ms = ms_by(pattern, cell);
  if (!ms) return std::nullopt;
  const auto has_any = [&](std::initializer_list<std::string_view> parts) { return std::ranges::any_of(parts, has); };
  using enum TimeCell::Kind;
  TimeCell time{.kind = !has_any({"%E4Y", "%y", "%F", "%D", "%s"}) ? kTimeOfDay
                        : has_any({"%Ez", "%s"})                   ? kUtc
                                                                   : kLocal,
                .has_time_of_day = has_any({"%H", "%I", "%T", "%R", "%s"})};
  if (time.kind == kLocal && (ending.empty() || !read_zone(ending, time))) {
    time.zone.clear();
    (void)read_zone(named, time);
  }
  time.ms.fill(*ms - 60'000.0 * time.zone_minutes);
  return time;
}

}  // namespace

std::optional<TimeCell> parse_time_cell(std::string_view cell, DateOrder stated, const std::string& pattern) {
  if (cell.size() > kTimeBytesMax) return std::nullopt;
  if (!pattern.empty()) return parse_by_pattern(trim_blanks(cell), pattern);
  // The choice of a column and the clock ask for the same cell in turn.
  thread_local std::tuple<std::string, DateOrder, std::optional<TimeCell>> latest;
  const auto& [text, order, parsed] = latest;
  if (text != cell || order != stated) latest = {std::string(cell), stated, parse_usual(cell, stated)};
  return parsed;
}

bool is_time_format(const std::string& pattern) {
  // 2024-11-23 15:47:38 UTC must come back, down to the pattern's last part. The library skips a zone's name.
  constexpr std::int64_t kProbe = 1'732'376'858;
  std::string written = pattern;
  if (const std::size_t fraction = written.find("%f"); fraction != std::string::npos) written.replace(fraction, 2, "0");
  const auto cell = parse_by_pattern(cctz::format(written, cctz::time_point<cctz::seconds>(cctz::seconds(kProbe)), {}), pattern);
  if (!cell || pattern.find("%Z") != std::string::npos) return false;
  const double written_ms = cell->ms[0].value_or(0) + 60'000.0 * cell->zone_minutes;
  const bool is_date = cell->kind != TimeCell::Kind::kTimeOfDay;
  const std::int64_t whole = is_date ? kProbe : kProbe % 86'400;
  return std::ranges::any_of(std::array{1, 60, 3600, is_date ? 86'400 : 1},
                             [&](std::int64_t unit) { return written_ms == 1e3 * static_cast<double>(whole - whole % unit); });
}

std::optional<std::string> date_of_digits(std::string_view text, std::size_t form) {
  constexpr std::array<std::string_view, kDigitForms> kForms{"####-##-## ##:##:##.###", "##/##/#### ##:##:##",
                                                             "##/##/## ##:##:##", "20##-##-##"};
  // A data frame with a missing value writes whole numbers so.
  if (text.ends_with(".0")) text.remove_suffix(2);
  if (text.size() < 6 || (text.size() == 6) != (form == 3) || (text.size() % 2 != 0 && text.size() != 17) ||
      !is_whole_number(text))
    return std::nullopt;
  // The third form begins in 2021, above the Unix times of today.
  const std::array fits{text.starts_with("19") || text.starts_with("20"), text.substr(4, 3) > "200" && text.substr(4, 3) < "204",
                        text >= "21" && text.size() > 8, true};
  if (!fits[form]) return std::nullopt;
  std::string date;
  for (const char each : kForms[form])
    if (!text.empty()) date += each == '#' ? std::exchange(text, text.substr(1)).front() : each;
  if (date.size() == std::string_view("YYYY-MM-DD hh").size()) date += ":00";
  const DateOrder order = form == 2 ? DateOrder::kYearFirst : DateOrder::kUnknown;
  return text.empty() && parse_time_cell(date, order) ? std::optional(std::move(date)) : std::nullopt;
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

bool is_whole_number(std::string_view text) { return !text.empty() && text.find_first_not_of(kDigits) == std::string_view::npos; }

std::optional<int> offset_minutes(std::string_view text) {
  std::string offset = lower_case(text);
  std::erase(offset, ' ');
  if (offset == "z" || offset == "utc" || offset == "gmt") return 0;
  if (offset.starts_with("utc") || offset.starts_with("gmt")) offset.erase(0, 3);
  if (std::min(offset.find(':'), offset.size()) == 2) offset.insert(1, "0");
  const std::optional<double> ms = ms_by("%Ez", offset);
  return ms ? std::optional(static_cast<int>(-*ms / 60'000)) : std::nullopt;
}

bool is_zone_name(std::string_view text) {
  if (text.find('/') != std::string_view::npos) return is_zone_path(text);
  const bool is_short = text.size() >= 2 && text.size() <= 4 && (text.back() == 'T' || text == "MSK");
  return is_short && std::ranges::all_of(text, [](char each) { return each >= 'A' && each <= 'Z'; });
}

bool is_zone_path(std::string_view text) {
  return !text.empty() && text[0] >= 'A' && text[0] <= 'Z' && text.find("//") == std::string_view::npos &&
         lower_case(text).find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789/_+-") == std::string::npos;
}

Status DateOrders::narrow(const TimeCell& cell, const std::optional<TimeCell>& previous, std::optional<double> wall_ms,
                          std::string_view text) {
  const std::bitset<3> fitting = possible_ & orders_of(cell.ms);
  if (fitting.none())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("'{}' does not have the {} first, as earlier dates do: correct it, or set `dates`", printable(text),
                             fmt::join(first_parts(possible_), " or the "))};
  possible_ = previous ? orders_by_step(fitting, previous->ms, cell.ms) : fitting;
  std::bitset<3> today;
  for (std::size_t order = 0; wall_ms && order < today.size(); ++order)
    today[order] = possible_[order] && std::abs(*cell.ms[order] - *wall_ms) <= kDayMs;
  if (today.any()) possible_ = today;
  return {};
}

std::optional<double> DateOrders::first_meaning(const TimeCell& cell) const {
  if (cell.is_usually_day_first && cell.ms[kDayFirst] && possible_[kMonthFirst]) return cell.ms[kDayFirst];
  for (std::size_t order = 0; order < cell.ms.size(); ++order)
    if (possible_[order] && cell.ms[order]) return cell.ms[order];
  return std::nullopt;
}

Result<double> DateOrders::choose(const TimeCell& cell, std::string_view text) const {
  const std::bitset<3> fitting = possible_ & orders_of(cell.ms);
  const std::optional<double> ms = first_meaning(cell);
  const auto agrees = [&](std::size_t order) { return !fitting[order] || cell.ms[order] == ms; };
  if (ms && ((cell.is_usually_day_first && ms == cell.ms[kDayFirst]) || (agrees(kMonthFirst) && agrees(kYearFirst)))) return *ms;
  const std::vector<std::string_view> parts = first_parts(fitting);
  return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' may have the {} first: set `dates: {}-first`", printable(text),
                                                        fmt::join(parts, " or the "), fmt::join(parts, "-first` or `dates: "))};
}

}  // namespace tideline::series
