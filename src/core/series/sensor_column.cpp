#include "core/series/sensor_column.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <numeric>
#include <optional>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/series/cells.h"
#include "core/series/time_cells.h"
#include "core/series/time_choice.h"
#include "core/series/time_parts.h"

namespace tideline::series {
namespace {

// Of the values that are held for one check, and of the columns that it tries.
constexpr std::size_t kCheckedCellsMax = 1 << 18, kCheckedColumnsMax = 256;
// Neighbouring rows differ so many times as much as a row and the previous one of its machine.
constexpr double kZigzagFactor = 3;
// Where a column takes strict turns, any excess counts that noise does not explain: this much over the root of the rows.
constexpr double kZigzagNoise = 4;
constexpr std::size_t kTurnValuesMax = 16;
// Numbers that come round in a day, even its shortest, or more slowly belong to the calendar.
constexpr double kRoundMsMax = 23 * kHourMs;
// Two machines in random order change in every second row.
constexpr std::size_t kRowsPerTurnMax = 3;
constexpr std::string_view kAdviceStart = "; the values of '";

std::string_view time_text_of(const Reading& reading) {
  return reading.written ? std::string_view(reading.written->text) : std::string_view();
}

// Whether some field, other than `own`, is `factor` times as smooth within the groups as in the order of the rows.
bool zigzags(const std::vector<Reading>& rows, const std::vector<std::optional<std::size_t>>& previous,
             std::optional<std::size_t> own, double factor) {
  for (std::size_t field = 0; field < rows.front().values.size(); ++field) {
    double mixed = 0, apart = 0;
    for (std::size_t i = 1; i < rows.size() && field != own; ++i) {
      if (!previous[i]) continue;
      mixed += std::abs(rows[i].values[field] - rows[i - 1].values[field]);
      apart += std::abs(rows[i].values[field] - rows[*previous[i]].values[field]);
    }
    if (mixed > factor * apart) return true;
  }
  return false;
}

// Whether the values follow each other in a fixed order, apart from a lost row now and then.
bool take_strict_turns(const std::vector<std::string>& cells) {
  std::map<std::string_view, std::string_view> successors;
  std::size_t in_turn = 0;
  for (std::size_t i = 1; i < cells.size(); ++i) {
    const auto [found, is_new] = successors.try_emplace(cells[i - 1], cells[i]);
    in_turn += !is_new && std::exchange(found->second, cells[i]) == cells[i] && cells[i] != cells[i - 1] ? 1U : 0U;
  }
  const std::size_t values = successors.size();
  return values >= 2 && cells.size() >= 2 * values && 10 * in_turn >= 9 * (cells.size() - 1 - values);
}

// From each row to the next, in milliseconds; 0 where a time is missing.
std::vector<double> steps_of(const std::vector<Reading>& rows) {
  std::vector<double> steps;
  std::optional<double> before;
  for (const Reading& row : rows) {
    const std::optional<double> now = row.written ? position_of(*row.written) : std::nullopt;
    if (&row != rows.data()) steps.push_back(now && before ? std::abs(*now - *before) : 0);
    before = now;
  }
  return steps;
}

// Whether a pause always comes before one of the values, as when machines are polled in rounds.
bool has_rounds(const std::vector<std::string>& cells, std::vector<double> steps) {
  std::map<std::string_view, double> shortest;
  for (std::size_t i = 0; i < steps.size(); ++i) {
    double& step = shortest.try_emplace(cells[i + 1], steps[i]).first->second;
    step = std::min(step, steps[i]);
  }
  std::ranges::sort(steps);
  const double usual = steps[steps.size() / 4];
  return usual > 0 && cells.size() > 3 * shortest.size() &&
         std::ranges::any_of(shortest, [&](const auto& entry) { return entry.second > 2 * usual; });
}

Error divided_sensor_error(std::string_view sensor, std::string_view column) {
  return {ErrorCode::kInvalidArgument,
          fmt::format("the sensor '{0}' has several rows at one time, which the column '{1}' tells apart: give `sensor` a column "
                      "that is unique to each machine, or make a file for each value of '{1}'. If they are from one machine, "
                      "`time: none` reads them in order",
                      printable(sensor, 40), printable(column, 80))};
}

// `cells`: of the column, for each row. `own`: the field that it is. `is_chosen`: a model or the user has named that field.
Status check_column(const std::vector<Reading>& rows, std::string_view name, const std::vector<std::string>& cells,
                    std::optional<std::size_t> own, bool is_chosen) {
  std::map<std::string_view, std::size_t> latest;
  std::vector<std::optional<std::size_t>> previous(rows.size());
  std::size_t changes = 0, ties = 0, separated = 0;
  for (std::size_t i = 0; i < rows.size(); ++i) {
    if (const auto [found, is_new] = latest.try_emplace(cells[i], i); !is_new) previous[i] = std::exchange(found->second, i);
    if (i == 0) continue;
    const bool differs = cells[i] != cells[i - 1];
    const bool is_tie = !time_text_of(rows[i]).empty() && time_text_of(rows[i]) == time_text_of(rows[i - 1]);
    changes += differs ? 1U : 0U;
    ties += is_tie ? 1U : 0U;
    separated += differs && is_tie ? 1U : 0U;
  }
  // Names recur, unlike row numbers and remarks.
  if (latest.size() < 2 || 2 * latest.size() > rows.size() || latest.contains("")) return {};
  const auto all_cells = [&](const auto& is_kind) {
    return std::ranges::all_of(latest, [&](const auto& entry) { return is_kind(entry.first); });
  };
  const bool is_text = all_cells([](std::string_view cell) { return !is_value_cell(cell) && !is_time_cell(cell); });
  // A state also changes between two readings of one second now and then.
  // A measured field has more values than there are rows at one time.
  const bool separates_ties = separated >= 2 && 20 * ties >= rows.size() && 10 * separated >= 9 * ties &&
                              (!own || latest.size() * (rows.size() - ties) <= 2 * rows.size());
  const std::string& sensor = rows.front().sensor;
  if ((!is_text && !all_cells(is_whole_number)) || (!separates_ties && (is_chosen || !sensor.empty()))) return {};
  // A text may be the direction of the wind or the day of the week, and a number the hour or a count of readings.
  const auto day = parse_time_cell(time_text_of(rows.front()), DateOrder::kUnknown);
  const bool is_daily = day && !day->has_time_of_day;
  bool is_strict = !is_daily && !time_text_of(rows.front()).empty() && take_strict_turns(cells);
  const std::vector<double> steps = is_strict && !is_text && !separates_ties ? steps_of(rows) : std::vector<double>();
  if (!steps.empty())
    is_strict = time_part_of_name(name) == TimePart::kNone &&
                std::accumulate(steps.begin(), steps.begin() + std::ssize(latest), 0.0) < kRoundMsMax;
  const bool takes_turns = is_text ? 2 * changes >= rows.size() && !is_daily : separates_ties || is_strict;
  const double factor = is_strict ? 1 + kZigzagNoise / std::sqrt(static_cast<double>(rows.size())) : kZigzagFactor;
  const bool is_polled = is_strict && !steps.empty() && has_rounds(cells, steps);
  if (!(is_text && separates_ties) && !is_polled && !(takes_turns && zigzags(rows, previous, own, factor))) return {};
  return sensor.empty() ? several_sensors_error(name, latest.begin()->first, std::next(latest.begin())->first)
                        : divided_sensor_error(sensor, name);
}

}  // namespace

Error several_sensors_error(std::string_view column, std::string_view one, std::string_view other) {
  return {ErrorCode::kInvalidArgument,
          fmt::format("the column '{0}' names several sensors, '{1}' and '{2}': set `sensor: {0}`. For run and watch, write "
                      "'{{file: FILE, sensor: {0}}}' in place of FILE; for train, add --readings '{{sensor: {0}}}'. "
                      "Different quantities, such as flow and pressure, need their own columns or one model each. "
                      "If all rows are from one machine, write `sensor: none` instead",
                      printable(column, 80), printable(one, 40), printable(other, 40))};
}

std::size_t count_turns(const std::vector<std::string>& cells) {
  std::size_t changes = 0;
  for (std::size_t i = 1; i < cells.size(); ++i) changes += cells[i] != cells[i - 1] ? 1U : 0U;
  const std::set<std::string_view> values(cells.begin(), cells.end());
  // A number may have a unit, as in "59.5 C".
  const bool are_names = std::ranges::none_of(values, [](std::string_view cell) {
    return is_value_cell(cell) || is_whole_number(cell.substr(cell.starts_with('-') ? 1 : 0, 1));
  });
  if (values.size() > kTurnValuesMax) return 0;
  const bool are_whole = std::ranges::all_of(values, is_whole_number);
  return (are_names && kRowsPerTurnMax * changes >= cells.size()) || (are_whole && take_strict_turns(cells)) ? changes : 0;
}

std::string sensor_advice(std::string_view column) {
  return fmt::format("{0}{1}' take turns: if they name machines, set `sensor: {1}`", kAdviceStart, printable(column));
}

std::string field_label(std::size_t field) { return fmt::format("field {}", field + 1); }

std::string apply_format_to_advice(std::string line, const ReadingFormat& format) {
  const std::size_t start = line.rfind(kAdviceStart);
  if (start == std::string::npos) return line;
  if (format.is_one_sensor) return line.substr(0, start);
  for (std::size_t field = 0; field < std::max(format.fields.size(), format.width); ++field)
    if (line.ends_with(sensor_advice(field_label(field))))
      return line.substr(0, start) + (field < format.fields.size() ? sensor_advice(format.fields[field]) : "");
  return line;
}

Status SensorColumnCheck::add(const Reading& reading) {
  const std::size_t position = count_++ % kCheckedPeriod;
  if (position >= kCheckedRun) return finish();
  if (!reading.unused || reading.fault != ReadingFault::kNone) return {};
  const bool fits = run_.empty() || reading.values.size() == run_.front().values.size();
  if (fits && run_.size() * (reading.values.size() + reading.unused->size()) < kCheckedCellsMax) run_.push_back(reading);
  return {};
}

Status SensorColumnCheck::finish() {
  if (run_.empty()) return {};
  TimeChoice choice;
  for (const Reading& row : run_) choice.observe(row, {});
  const std::optional<std::string> time = choice.time();
  std::map<std::string, std::vector<Reading>> sensors;
  for (Reading& row : std::exchange(run_, {})) {
    if (time) take_time(row, *time);
    std::vector<Reading>& rows = sensors[row.sensor];
    rows.push_back(std::move(row));
  }
  for (const auto& [sensor, rows] : sensors) TIDELINE_CHECK_OK(check_rows(rows));
  return {};
}

Status SensorColumnCheck::check_rows(const std::vector<Reading>& rows) const {
  std::vector<std::string> cells(rows.size());
  const std::vector<UnusedCell>& columns = *rows.front().unused;
  for (std::size_t column = 0; column < std::min(columns.size(), kCheckedColumnsMax); ++column) {
    std::ranges::transform(rows, cells.begin(), [&](const Reading& row) {
      const auto cell = std::ranges::find(*row.unused, columns[column].name, &UnusedCell::name);
      return cell == row.unused->end() ? std::string() : cell->text;
    });
    TIDELINE_CHECK_OK(check_column(rows, columns[column].name, cells, std::nullopt, false));
  }
  // Training takes a machine's number for a field.
  for (std::size_t field = 0; field < std::min({fields_.size(), rows.front().values.size(), kCheckedColumnsMax}); ++field) {
    if (!std::ranges::all_of(rows, [&](const Reading& row) { return row.values[field] == std::floor(row.values[field]); }))
      continue;
    std::ranges::transform(rows, cells.begin(), [&](const Reading& row) { return fmt::to_string(row.values[field]); });
    TIDELINE_CHECK_OK(check_column(rows, fields_[field], cells, field, !are_guessed_));
  }
  return {};
}

}  // namespace tideline::series
