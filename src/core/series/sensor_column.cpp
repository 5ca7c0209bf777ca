#include "core/series/sensor_column.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstdlib>
#include <map>
#include <numeric>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/series/cells.h"
#include "core/series/time_cells.h"
#include "core/series/time_choice.h"
#include "core/series/time_parts.h"

namespace tideline::series {
namespace {

// Of the rows that are held for one check, and of the columns that it tries.
constexpr std::size_t kCheckedBytesMax = 16 << 20, kCheckedColumnsMax = 256;
// Mixed rows are so many times as irregular as separated ones, in their times or in a field.
constexpr std::size_t kMixedFactor = 3;
// Between labels that recur steadily, any jump counts that noise does not explain: this much over the root of the rows.
constexpr double kJumpNoise = 4;
constexpr std::size_t kNotedLabelsMax = 32;
// Labels that recur after a day, even its shortest, or more slowly belong to the calendar.
constexpr double kRoundMsMax = 23 * kHourMs;
// An earlier time is a time of day or an uptime, which starts again on one machine too.
constexpr double kDatedMsMin = 1e11;
// A topic is judged whenever the number of its held rows has doubled. A sender chooses the topics.
constexpr std::size_t kWatchedRowsMin = 32, kWatchedRowsMax = 256, kWatchedTopicsMax = 10'000, kTopicBytesMax = 200;

struct SensorColumn {
  std::string name;
  std::string one, other;  // two of its values
};

// A column whose values are text or whole numbers, and recur.
struct Labels {
  std::vector<std::size_t> previous;  // for each row, the latest one with its label, or the row itself
  std::size_t count = 0;
  std::size_t changes = 0;  // between successive rows
  bool are_names = true;
  bool is_counter = false;  // 0, 1, 2, 0, 1, 2, as a heartbeat or a sequence number
  std::string one = {}, other = {};

  bool changes_at(std::size_t row) const { return previous[row] + 1 != row; }
};

std::optional<Labels> labels_of(const std::vector<std::string>& cells) {
  Labels labels{.previous = std::vector<std::size_t>(cells.size())};
  std::map<std::string_view, std::size_t> latest;
  std::size_t counted = 0;
  for (std::size_t i = 0; i < cells.size(); ++i) {
    labels.previous[i] = std::exchange(latest.try_emplace(cells[i], i).first->second, i);
    if (i == 0 || !labels.changes_at(i)) continue;
    ++labels.changes;
    counted += cells[i] == "0" || cells[i] == std::to_string(std::strtoull(cells[i - 1].c_str(), nullptr, 10) + 1) ? 1U : 0U;
  }
  labels.count = latest.size();
  latest.erase("");
  if (latest.size() < 2 || 2 * labels.count > cells.size() || 10 * std::ranges::count(cells, "") > std::ssize(cells)) return {};
  for (const auto& [cell, row] : latest) {
    // A number may have a unit, as in "59.5 C".
    const bool is_name = !is_value_cell(cell) && !is_number_cell(cell.substr(0, cell.find(' '))) && !is_time_cell(cell);
    if (!is_name && !is_whole_number(cell)) return {};
    labels.are_names = labels.are_names && is_name;
  }
  labels.is_counter = latest.contains("0") && 10 * counted >= 9 * labels.changes;
  labels.one = latest.begin()->first;
  labels.other = std::next(latest.begin())->first;
  return labels;
}

// In milliseconds, with dates in the order that moves least, and mirrored if the newest row comes first. Empty unless every row
// has a time.
std::vector<double> times_of(const std::vector<Reading>& rows) {
  std::map<std::size_t, std::vector<double>> by_order;
  for (const Reading& row : rows) {
    if (!row.written) return {};
    if (row.written->number) {
      by_order[0].push_back(position_of(*row.written).value_or(0));
    } else if (const auto cell = parse_time_cell(row.written->text, DateOrder::kUnknown)) {
      for (std::size_t order = 0; order < cell->ms.size(); ++order)
        if (const auto ms = cell->ms[order]) by_order[order].push_back(*ms);
    }
  }
  std::vector<double> best;
  double least = HUGE_VAL;
  for (auto& [order, times] : by_order) {
    double path = 0;
    for (std::size_t i = 1; i < times.size(); ++i) path += std::abs(times[i] - times[i - 1]);
    if (times.size() < rows.size() || !(path < least)) continue;
    least = path;
    best = std::move(times);
  }
  std::ptrdiff_t rises = 0;
  for (std::size_t i = 1; i < best.size(); ++i) rises += (best[i] > best[i - 1] ? 1 : 0) - (best[i] < best[i - 1] ? 1 : 0);
  if (rises < 0) std::ranges::transform(best, best.begin(), [first = best[0]](double time) { return 2 * first - time; });
  return best;
}

// Whether the time advances within each label, and fails to just where the label changes.
bool share_times(const Labels& labels, const std::vector<double>& times) {
  std::size_t stalls = 0, at_changes = 0, covered = 0, earlier = 0, own_stalls = 0;
  double latest = times[0];
  for (std::size_t i = 1; i < times.size(); ++i) {
    stalls += times[i] <= times[i - 1] ? 1U : 0U;
    at_changes += times[i] <= times[i - 1] && labels.changes_at(i) ? 1U : 0U;
    own_stalls += labels.previous[i] != i && times[i] <= times[labels.previous[i]] ? 1U : 0U;
    covered += times[i] <= latest ? 1U : 0U;
    earlier += times[i] < latest ? 1U : 0U;
    latest = latest < kDatedMsMin ? times[i] : std::max(latest, times[i]);
  }
  const bool has_blocks = labels.changes < labels.count;
  // A name may tell only some of the machines apart, as that of a pump does on several lines.
  const std::size_t own_tenths_max = labels.are_names && !has_blocks ? 9 : 1;
  if (covered < 2 || 10 * at_changes < 9 * stalls || 10 * own_stalls > own_tenths_max * covered) return false;
  if (has_blocks) return earlier >= 2 && latest >= kDatedMsMin;
  // A state also changes within one second now and then, and a measurement has more values than there are rows at one time.
  return 8 * covered >= times.size() && (labels.are_names || 2 * labels.count * (times.size() - covered) <= 3 * times.size());
}

// How often an interval differs from the one before it, between successive rows and between those of one label.
struct Pace {
  double round = 0;  // the median interval of a label
  std::size_t compared = 0, mixed_breaks = 0, own_breaks = 0;
};

Pace pace_of(const Labels& labels, const std::vector<double>& times) {
  const std::vector<std::size_t>& previous = labels.previous;
  std::vector<double> rounds;
  for (std::size_t i = 0; i < times.size(); ++i)
    if (previous[i] != i) rounds.push_back(std::abs(times[i] - times[previous[i]]));
  std::ranges::sort(rounds);
  Pace pace{.round = rounds[rounds.size() / 2]};
  const auto breaks = [&](std::size_t last, std::size_t middle, std::size_t first) {
    const double change = times[last] - 2 * times[middle] + times[first];
    return 2 * static_cast<double>(labels.count) * std::abs(change) >= pace.round ? 1U : 0U;
  };
  for (std::size_t i = 0; i < times.size(); ++i) {
    if (previous[previous[i]] == previous[i]) continue;
    ++pace.compared;
    pace.mixed_breaks += breaks(i, i - 1, i - 2);
    pace.own_breaks += breaks(i, previous[i], previous[previous[i]]);
  }
  return pace;
}

// The largest ratio of a field's steps between successive rows to those within a label. A field that the label determines, such
// as the label itself, does not count.
double jump_of(const Labels& labels, const std::vector<Reading>& rows) {
  double jump = 0;
  for (std::size_t field = 0; field < rows.front().values.size(); ++field) {
    double mixed = 0, apart = 0;
    for (std::size_t i = 1; i < rows.size(); ++i) {
      if (labels.previous[i] == i) continue;
      mixed += std::abs(rows[i].values[field] - rows[i - 1].values[field]);
      apart += std::abs(rows[i].values[field] - rows[labels.previous[i]].values[field]);
    }
    if (apart > 0) jump = std::max(jump, mixed / apart);
  }
  return jump;
}

enum class Evidence : std::uint8_t { kNone, kDoubtful, kInterleaved, kSharedTimes };

Evidence weigh(std::string_view name, const Labels& labels, const std::vector<Reading>& rows, std::vector<double> times) {
  const bool has_times = !times.empty();
  if (!labels.are_names && time_part_of_name(name) != TimePart::kNone) return Evidence::kNone;
  const double noise = 1 + kJumpNoise / std::sqrt(static_cast<double>(rows.size()));
  if (has_times && share_times(labels, times)) {
    const bool may_count = labels.is_counter && labels.changes >= labels.count && jump_of(labels, rows) <= noise;
    return may_count ? Evidence::kDoubtful : Evidence::kSharedTimes;
  }
  // Two machines in random order change in every second row.
  if (3 * labels.changes < rows.size()) return Evidence::kNone;
  if (!has_times) {
    times.resize(rows.size());
    std::iota(times.begin(), times.end(), 0.0);
  }
  const Pace pace = pace_of(labels, times);
  if (pace.round >= kRoundMsMax) return Evidence::kNone;
  const double jump = jump_of(labels, rows);
  const bool is_id = labels.are_names || lower_case(name).ends_with("id");
  const bool is_steady = 2 * pace.compared >= rows.size() && 4 * pace.own_breaks <= pace.compared;
  const bool mixes_paces = !labels.is_counter && pace.mixed_breaks > kMixedFactor * (pace.own_breaks + 2) &&
                           2 * labels.count * pace.mixed_breaks >= pace.compared;
  if (has_times && is_steady && (mixes_paces || jump > noise)) return Evidence::kInterleaved;
  // Labels in any order on one steady clock are the recipes or states of one machine.
  const bool has_one_clock = has_times && 4 * pace.mixed_breaks <= pace.compared;
  if (is_id && !has_one_clock && jump > kMixedFactor) return Evidence::kInterleaved;
  const bool is_suspect = is_id || is_steady || (!has_one_clock && jump > kMixedFactor);
  return is_suspect && labels.count <= kNotedLabelsMax ? Evidence::kDoubtful : Evidence::kNone;
}

// The column with the best evidence. REQUIRES: rows, each with Reading::unused and as many values as the first.
std::optional<SensorColumn> find_column(const std::vector<Reading>& rows, const std::vector<std::string>& fields,
                                        Evidence least) {
  const std::vector<UnusedCell>& unused = *rows.front().unused;
  const std::vector<double> times = times_of(rows);
  std::optional<SensorColumn> best;
  // Of equal evidence the column with more labels wins, as a pump does over its line, and then an unread one.
  std::pair<Evidence, std::size_t> best_rank(least, 0);
  std::vector<std::string> cells(rows.size());
  const auto consider = [&](const std::string& name, const auto& cell_of) {
    std::ranges::transform(rows, cells.begin(), cell_of);
    const std::optional<Labels> labels = labels_of(cells);
    if (!labels) return;
    const std::pair rank(weigh(name, *labels, rows, times), labels->count);
    if (rank <= best_rank) return;
    best_rank = rank;
    best = {name, labels->one, labels->other};
  };
  for (std::size_t column = 0; column < std::min(unused.size(), kCheckedColumnsMax); ++column)
    consider(unused[column].name, [&](const Reading& row) {
      const auto cell = std::ranges::find(*row.unused, unused[column].name, &UnusedCell::name);
      if (cell == row.unused->end()) return std::string();
      const std::size_t mark = cell->text.find_first_of(".,");
      const bool is_whole = mark != std::string::npos && cell->text.find_first_not_of('0', mark + 1) == std::string::npos;
      return is_whole ? cell->text.substr(0, mark) : cell->text;
    });
  for (std::size_t field = 0; field < std::min({fields.size(), rows.front().values.size(), kCheckedColumnsMax}); ++field)
    if (std::ranges::all_of(rows, [&](const Reading& row) { return row.values[field] == std::floor(row.values[field]); }))
      consider(fields[field], [&](const Reading& row) { return fmt::to_string(row.values[field]); });
  return best;
}

Error refusal(const SensorColumn& column, std::string_view sensor) {
  if (!sensor.empty())
    return {ErrorCode::kInvalidArgument,
            fmt::format("the sensor '{0}' has several rows at one time, which the column '{1}' tells apart: give `sensor` a "
                        "column that is unique to each machine, or make a file for each value of '{1}'. If they are from one "
                        "machine, `time: none` reads them in order",
                        printable(sensor, 40), printable(column.name, 80))};
  return {ErrorCode::kInvalidArgument,
          fmt::format("the column '{0}' names several sensors, '{1}' and '{2}': set `sensor: {0}`. For run and watch, write "
                      "'{{file: FILE, sensor: {0}}}' in place of FILE; for train, add --readings '{{sensor: {0}}}'. "
                      "Different quantities, such as flow and pressure, need their own columns or one model each. "
                      "If all rows are from one machine, write `sensor: none` instead",
                      printable(column.name, 80), printable(column.one, 40), printable(column.other, 40))};
}

std::size_t held_bytes(const Reading& reading) {
  std::size_t bytes = sizeof(Reading) + reading.values.size() * sizeof(double) + reading.sensor.size();
  for (const UnusedCell& cell : *reading.unused) bytes += sizeof(cell) + cell.name.size() + cell.text.size();
  return bytes;
}

}  // namespace

Status SensorColumnCheck::add(const Reading& reading) {
  const std::size_t index = count_++;
  if (index % kCheckedPeriod == kCheckedRun) {
    run_bytes_ = 0;
    TIDELINE_CHECK_OK(check(std::exchange(run_, {}), true));
  }
  if (!reading.unused || reading.fault != ReadingFault::kNone) return {};
  if (index % kCheckedPeriod < kCheckedRun && run_bytes_ < kCheckedBytesMax) {
    run_.push_back(reading);
    run_bytes_ += held_bytes(reading);
  }
  if (index % overview_step_ != 0) return {};
  overview_.push_back(reading);
  overview_bytes_ += held_bytes(reading);
  if (overview_.size() < 4 * kCheckedRun && overview_bytes_ < kCheckedBytesMax) return {};
  std::size_t position = 0;
  std::erase_if(overview_, [&](const Reading&) { return position++ % 2 == 1; });
  overview_bytes_ /= 2;
  overview_step_ *= 2;
  return {};
}

Status SensorColumnCheck::finish() {
  TIDELINE_CHECK_OK(check(std::exchange(run_, {}), true));
  return count_ > kCheckedRun ? check(std::exchange(overview_, {}), false) : Status();
}

Status SensorColumnCheck::check(std::vector<Reading> rows, bool are_successive) const {
  TimeChoice choice;
  for (const Reading& row : rows) choice.observe(row, {});
  const std::optional<std::string> time = choice.time();
  std::map<std::string, std::vector<Reading>> sensors;
  for (Reading& row : rows) {
    if (time) take_time(row, *time);
    std::vector<Reading>& own = sensors[row.sensor];
    if (own.empty() || row.values.size() == own.front().values.size()) own.push_back(std::move(row));
  }
  for (const auto& [sensor, own] : sensors) {
    // A named sensor may have a cyclic column, and `sensor: none` could not say so.
    const Evidence least = are_successive && sensor.empty() ? Evidence::kInterleaved : Evidence::kSharedTimes;
    if (const auto column = find_column(own, fields_, least)) return refusal(*column, sensor);
  }
  return {};
}

std::string SensorColumnWatch::add(const Reading& reading, std::string_view topic) {
  if (is_off_ || (topics_.size() == kWatchedTopicsMax && !topics_.contains(topic)) || topic.size() > kTopicBytesMax) return {};
  auto found = topics_.find(topic);
  if (found == topics_.end()) found = topics_.try_emplace(std::string(topic)).first;
  auto& [count, rows, is_advised] = found->second;
  const bool is_in_run = count++ % kCheckedPeriod < kCheckedRun;
  const bool is_taken = is_in_run && !is_advised && reading.unused && reading.fault == ReadingFault::kNone &&
                        bytes_ < 2 * kCheckedBytesMax && (rows.empty() || reading.values.size() == rows.front().values.size());
  if (is_taken) {
    rows.push_back(reading);
    bytes_ += held_bytes(reading);
  }
  const bool is_due = is_taken && rows.size() >= kWatchedRowsMin && std::has_single_bit(rows.size());
  const auto column = is_due ? find_column(rows, fields_, Evidence::kDoubtful) : std::nullopt;
  // With many topics, those that have been judged make room for the others.
  if (column || !is_in_run || rows.size() == kWatchedRowsMax || (rows.size() >= kWatchedRowsMin && bytes_ >= kCheckedBytesMax))
    for (const Reading& row : std::exchange(rows, {})) bytes_ -= held_bytes(row);
  if (!column) return {};
  is_advised = true;
  std::string advice = fmt::format(
      "the values of '{0}' take turns{1}: if they name machines, set `sensor: {0}`, otherwise "
      "`sensor: none`",
      printable(column->name, 80), topic.empty() ? "" : " in '" + printable(topic, kTopicBytesMax) + "'");
  if (note_.empty()) note_ = "; " + advice;
  return advice;
}

}  // namespace tideline::series
