#include "core/series/time_columns.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <tuple>
#include <utility>

#include "core/base/characters.h"
#include "core/series/cells.h"
#include "core/series/number_clock.h"
#include "core/series/time_cells.h"
#include "core/series/time_choice.h"
#include "core/series/time_zones.h"

namespace tideline::series {
namespace {

// Each is compared with all others. Twice as many may have a usual name.
constexpr std::size_t kTimeColumnsMax = 12;
constexpr std::string_view kHourNames = " hour hr hh stunde heure hora ora uur ";
constexpr std::string_view kTimeOfDayNames = " time hhmm hhmmss zeit uhrzeit ";
// Whole names, without separators. A word proves nothing: "energy_received" and "run_time" are meters, and so may "received" be.
constexpr std::string_view kUnixTimeNames =
    " at clock created createdat dt epoch epochtime eventtime logged loggedat measuredat receivedat recordedat sampledat"
    " sampletime sentat t tst unix unixtime unixtimestamp updated updatedat utc utctime when zeit zeitstempel ";

bool begins_among(const std::string& name, std::string_view words) {
  return is_among(lower_case(name.substr(0, name.find_first_of(" _(["))), words);
}

bool has_unix_name(const std::string& name) {
  std::string joined = lower_case(name.substr(0, name.find_last_not_of(" )]") + 1));
  if (unit_ms_of_name(joined) > 0 || joined.ends_with("_utc")) joined.resize(joined.find_last_of(" _([") + 1);
  std::erase_if(joined, [](char each) { return std::string_view(" _-.([").find(each) != std::string_view::npos; });
  return is_among(joined, kUnixTimeNames);
}

template <typename Fits>
bool mostly(const FreeColumn& column, const Fits& fits) {
  return 2 * static_cast<std::size_t>(std::ranges::count_if(column.cells, fits)) > column.cells.size();
}
bool repeats(const FreeColumn& column) { return std::ranges::adjacent_find(column.cells) != column.cells.end(); }

enum class Holds : std::uint8_t { kNothing, kTimeOfDay, kDay, kFullTime };

struct TimeColumn {
  const FreeColumn* column = nullptr;
  Holds holds = Holds::kNothing;
  bool is_named = false;
  bool is_number = false;
  std::optional<std::size_t> digits = {};  // beside a day, it is a time of day without colons: its TimePiece::digits
};

Holds content_of(const std::string& cell, const TimeColumn& of, bool has_midnights, const ReadingFormat& format) {
  std::string text = has_midnights ? plain_day(cell) : cell;
  if (of.is_number) {
    // Without `fields`, a column of numbers is one of them. A single number spells a date by chance.
    const bool may_spell = of.is_named || (!format.fields.empty() && of.column->cells.size() > 1);
    if (may_spell) text = date_of_digits(cell).value_or(text);
    if (const double ms = unix_ms_of(text).value_or(0); ms > 0) {
      // Meters reach the ten digits of a Unix time in seconds, but hardly the thirteen of one in milliseconds.
      const bool is_likely = !is_unlikely_date(ms) && (of.is_named || std::min(text.find('.'), text.size()) >= 13);
      return is_likely || has_unix_name(of.column->name) ? Holds::kFullTime : Holds::kNothing;
    }
  }
  const std::optional<TimeCell> time = parse_time_cell(text, {}, format.time_format);
  if (!time || time->kind == TimeCell::Kind::kTimeOfDay) return time ? Holds::kTimeOfDay : Holds::kNothing;
  return time->has_time_of_day ? Holds::kFullTime : Holds::kDay;
}

std::optional<std::size_t> digits_of(const FreeColumn& column, const ReadingFormat& format) {
  const bool is_hour = begins_among(column.name, kHourNames);
  const bool is_time = begins_among(column.name, kTimeOfDayNames) && unit_ms_of_name(column.name) == 0 && !column.is_json_number;
  // Without `fields`, such a column is one of them.
  if ((!is_hour && !is_time) || (format.fields.empty() && lower_case(column.name) != "time")) return std::nullopt;
  if (format.clock != ClockKind::kUnknown || format.time_unit_ms > 0) return std::nullopt;
  std::size_t longest = 0;
  for (const std::string& cell : column.cells) longest = std::max(longest, is_whole_number(cell) ? cell.size() : 0);
  const std::size_t digits = longest > 2 ? longest + longest % 2 : 0;
  // Unlike a counter, hours begin again.
  const auto number = [](const std::string& cell) { return std::pair(cell.size(), std::string_view(cell)); };
  const bool wraps =
      !std::ranges::is_sorted(column.cells, {}, number) && !std::ranges::is_sorted(column.cells, std::greater(), number);
  const auto fits = [&](const std::string& cell) {
    if (!is_whole_number(cell)) return with_colons(cell).has_value();
    return (is_hour || digits > 0 || wraps) && with_colons(std::string(std::max(digits, cell.size()) - cell.size(), '0') + cell);
  };
  const auto is_other_number = [&](const std::string& cell) { return is_number_cell(cell) && !fits(cell); };
  return mostly(column, fits) && std::ranges::none_of(column.cells, is_other_number) ? std::optional(digits) : std::nullopt;
}

TimeColumn classify(const FreeColumn& column, const ReadingFormat& format) {
  TimeColumn found{.column = &column, .is_named = column.is_named || is_time_name(column.name)};
  const bool is_usual = format.time_format.empty(), is_date = lower_case(column.name) == "date";
  found.is_number = is_usual && mostly(column, is_number_cell);
  // Spreadsheets and data frames write a day as its midnight.
  const bool has_midnights = is_usual && (is_date || (!found.is_number && repeats(column))) &&
                             std::ranges::all_of(column.cells, [](const std::string& cell) { return plain_day(cell) != cell; });
  std::array<std::size_t, 4> counts{};
  for (const std::string& cell : column.cells) ++counts[static_cast<std::size_t>(content_of(cell, found, has_midnights, format))];
  if (2 * counts[0] < column.cells.size())
    found.holds = static_cast<Holds>(std::max_element(counts.begin() + 1, counts.end()) - counts.begin());
  if (is_usual && (found.holds == Holds::kNothing || found.holds == Holds::kDay)) found.digits = digits_of(column, format);
  return found;
}

// The time of day for a day, or the day for a time of day: one with a usual name, and then the nearest.
const TimeColumn* partner_of(const TimeColumn& of, bool is_day, const std::vector<TimeColumn>& all) {
  const auto rank = [&](const TimeColumn* other) {
    // A day usually stands before its time.
    const double offset = static_cast<double>(other->column->position) - static_cast<double>(of.column->position);
    return std::tuple(other->digits.has_value(), of.is_named && !other->is_named,
                      zone_in_name(other->column->name) != zone_in_name(of.column->name),
                      std::abs(offset - (is_day ? 0.5 : -0.5)));
  };
  const TimeColumn* best = nullptr;
  for (const TimeColumn& other : all)
    if (&other != &of && (is_day ? other.holds == Holds::kTimeOfDay || other.digits : other.holds == Holds::kDay))
      if (best == nullptr || rank(&other) < rank(best)) best = &other;
  return best;
}

TimePiece piece_of(const char* text, const FreeColumn& column) {
  return {.text = text, .name = column.name, .column = column.position};
}

// With the minutes and seconds of an hour, and a column of AM and PM.
void add_time_of_day(const TimeColumn& time, const std::vector<FreeColumn>& columns, std::vector<TimePiece>& pieces) {
  const FreeColumn& own = *time.column;
  pieces.push_back(piece_of(pieces.empty() ? "" : " ", own));
  pieces.back().digits = time.digits.value_or(0);
  // Different times share a zone, but not the end of an interval.
  pieces.back().has_zone =
      std::ranges::adjacent_find(own.cells, [](const std::string& one, const std::string& next) {
        return one != next && one.find('-') != std::string::npos && next.ends_with(one.substr(one.find('-')));
      }) != own.cells.end();
  const auto named = [&](std::string_view names) {
    return std::ranges::find_if(columns, [&](const FreeColumn& column) {
      return is_among(lower_case(column.name), names) && mostly(column, [](auto& cell) { return is_time_cell("0:0:" + cell); });
    });
  };
  if (time.digits == 0U && begins_among(own.name, kHourNames)) {
    // In an hourly table, `min` is a minimum.
    const auto second = named(" second seconds sec ss ");
    const auto minute = named(second != columns.end() || repeats(own) ? " minute minutes mm min " : " minute minutes mm ");
    if (minute != columns.end()) pieces.push_back(piece_of(":", *minute));
    if (minute != columns.end() && second != columns.end()) pieces.push_back(piece_of(":", *second));
  }
  const auto next = std::ranges::find(columns, pieces.back().column + 1, &FreeColumn::position);
  if (next != columns.end() && mostly(*next, [](const std::string& cell) { return is_among(lower_case(cell), " am pm "); }))
    if (mostly(own, [](const std::string& cell) { return !lower_case(cell).ends_with('m'); }))
      pieces.push_back(piece_of(" ", *next));
}

struct RankedPlace {
  TimePlace place;
  TimeColumn time;  // of the joined columns together
  auto rank() const { return std::tuple(time.is_named, time.holds, !time.is_number); }
};

RankedPlace complete(const TimeColumn& own, const std::vector<TimeColumn>& all, const std::vector<FreeColumn>& columns,
                     const ReadingFormat& format) {
  const bool is_day = own.holds == Holds::kDay && !own.digits, is_clock = own.holds == Holds::kTimeOfDay || own.digits;
  const TimeColumn* partner = format.time_format.empty() && (is_day || is_clock) ? partner_of(own, is_day, all) : nullptr;
  if (partner != nullptr && format.time.empty() && partner_of(*partner, !is_day, all) != &own) partner = nullptr;
  std::vector<TimePiece> pieces;
  if (partner != nullptr) pieces.push_back(piece_of("", *(is_day ? own : *partner).column));
  if (partner != nullptr || (format.time_format.empty() && !own.is_number && own.holds != Holds::kDay))
    add_time_of_day(is_day ? *partner : own, columns, pieces);
  else
    pieces.push_back(piece_of("", *own.column));
  if (partner == nullptr) return {{std::move(pieces), format}, own};
  return {{std::move(pieces), format}, {.holds = Holds::kFullTime, .is_named = own.is_named || partner->is_named}};
}

}  // namespace

TimePlaces find_times(const std::vector<FreeColumn>& columns, std::optional<std::size_t> stated, bool presumes_dates,
                      const ReadingFormat& format) {
  std::vector<TimeColumn> all;
  for (const FreeColumn& column : columns) {
    const TimeColumn found = classify(column, format);
    const bool is_named = found.is_named && format.time_format.empty();
    if (column.position == stated ||
        (all.size() < (is_named ? 2 : 1) * kTimeColumnsMax && (found.holds != Holds::kNothing || is_named || found.digits)))
      all.push_back(found);
  }
  std::vector<RankedPlace> places;
  for (const TimeColumn& own : all) {
    if (stated && own.column->position != stated) continue;
    RankedPlace ranked = complete(own, all, columns, format);
    if (stated) return {std::move(ranked.place), {}};
    ranked.place.common.is_usual = ranked.time.is_named && ranked.time.holds == Holds::kFullTime;
    const auto is_same = [&](const RankedPlace& other) { return other.place.common.name == ranked.place.common.name; };
    if (std::ranges::none_of(places, is_same)) places.push_back(std::move(ranked));
  }
  std::ranges::stable_sort(places, std::greater(), &RankedPlace::rank);
  TimePlaces found;
  for (const auto& [place, time] : places) {
    const bool is_plain = !format.time_format.empty() || (presumes_dates && time.holds != Holds::kNothing && !time.is_number);
    if (!found.presumed && (time.is_named || is_plain)) found.presumed = place;
    if (time.holds >= Holds::kDay && found.possible.size() < kPossibleTimesMax) found.possible.push_back(place);
  }
  if (found.presumed && found.possible.size() == 1 && found.possible[0].common.name == found.presumed->common.name)
    found.possible.clear();
  return found;
}

}  // namespace tideline::series
