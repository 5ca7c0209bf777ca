#include "train/sensor/recording.h"

#include <algorithm>
#include <cmath>
#include <map>

#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/series/cells.h"
#include "core/series/column_notes.h"
#include "core/series/reading_parser.h"
#include "core/series/sensor_column.h"
#include "core/series/sensor_windows.h"

namespace tideline::train {
namespace {

// The text, its numbers and their copy for the job are in memory together.
constexpr Bytes kFileBytesMax = Bytes{1} << 30;
constexpr std::size_t kIntervalsSampled = 10'000;

// The changes of one field of one sensor, across gaps. In double precision, because float32 rounds away a date's steps.
class Changes {
 public:
  // `parsed` is the latest reading's value, which is not the `used` one if the row was joined or completed from earlier readings.
  void add(float used, double parsed) {
    const double value = static_cast<float>(parsed) == used ? parsed : static_cast<float>(last_) == used ? last_ : used;
    const double step = is_change_.empty() ? 0 : value - last_;
    is_change_.push_back(step != 0);
    if (step != 0) {
      Direction& direction = step > 0 ? up_ : down_;
      ++direction.count;
      direction.distance += std::abs(step);
      has_fine_step_ |= std::abs(step) < kFineStep * std::abs(value);
    }
    range_ = {std::min(range_.min, value), std::max(range_.max, value)};
    last_ = value;
  }

  const series::ValueRange& range() const { return range_; }

  Trend trend() const {
    const std::size_t count = up_.count + down_.count;
    if (count == 0) return Trend::kConstant;
    if (down_.count == 0) return Trend::kCounter;
    const Direction& forward = up_.count > down_.count ? up_ : down_;
    if (100 * forward.count < kOneWayPercent * count) return Trend::kBothWays;
    const auto late = std::count(is_change_.end() - std::ssize(is_change_) / 5, is_change_.end(), true);
    // Half of the average rate.
    const bool continues = static_cast<std::size_t>(late) >= count / 10;
    const bool repeats = range_.max - range_.min < kSpanOfDistanceMin * forward.distance;
    return continues && !repeats && (count >= kChangesMin || has_fine_step_) ? Trend::kCounter : Trend::kOneWay;
  }

 private:
  struct Direction {
    std::size_t count = 0;
    double distance = 0;
  };
  static constexpr std::size_t kOneWayPercent = 95;
  // A field that passes through the same values twice has 0.5.
  static constexpr double kSpanOfDistanceMin = 0.6;
  // Fewer changes may be those of a coarse sensor or a setpoint, unless one is below this share of the value, as a date's is.
  static constexpr std::size_t kChangesMin = 10;
  static constexpr double kFineStep = 0.0005;

  Direction up_, down_;
  std::vector<bool> is_change_;  // for each reading
  series::ValueRange range_{HUGE_VAL, -HUGE_VAL};
  double last_ = 0;
  bool has_fine_step_ = false;
};

struct SensorRuns {
  std::vector<ReadingRun> runs;
  std::vector<Changes> changes;  // for each field
  std::size_t readings = 0;
  std::vector<double> times_ms;
  std::optional<series::ReadingTime> last_time;
};

void hold_out(const std::string& name, SensorRuns& sensor, Recording& recording) {
  bool is_run_divided = false;
  std::size_t left = (sensor.readings - sensor.readings / 5) * recording.fields.size();
  for (ReadingRun& run : sensor.runs) {
    recording.run_lengths.push_back(run.size() / recording.fields.size());
    const std::size_t kept = std::min(left, run.size());
    left -= kept;
    if (kept < run.size()) recording.test.emplace_back(run.begin() + static_cast<std::ptrdiff_t>(kept), run.end());
    is_run_divided |= kept > 0 && kept < run.size();
    run.resize(kept);
    if (kept > 0) recording.train.push_back(std::move(run));
  }
  recording.sensors.push_back({name, recording.train.size(), recording.test.size(), is_run_divided});
}

// Describes the first field whose readings have nothing in common between two sensors. Empty: there is none.
std::string describe_disjoint(const std::map<std::string, SensorRuns>& sensors, const std::vector<std::string>& fields,
                              const std::vector<Trend>& trends) {
  for (std::size_t field = 0; field < fields.size(); ++field) {
    if (trends[field] == Trend::kConstant) continue;
    const auto range = [&](const auto& sensor) { return sensor.second.changes[field].range(); };
    const auto& low = *std::ranges::min_element(sensors, {}, [&](const auto& sensor) { return range(sensor).max; });
    const auto& high = *std::ranges::max_element(sensors, {}, [&](const auto& sensor) { return range(sensor).min; });
    if (range(low).max < range(high).min)
      return fmt::format("'{}' is {:g} to {:g} for '{}', but {:g} to {:g} for '{}'", printable(fields[field]), range(low).min,
                         range(low).max, printable(low.first), range(high).min, range(high).max, printable(high.first));
  }
  return {};
}

// `intervals`: sorted. The longest two in a thousand may be outages, and so may the very longest.
std::int64_t fitting_gap_s(const std::vector<double>& intervals, const series::ReadingCounts& counts) {
  constexpr std::size_t kGapsMin = 5, kReadingsPerGapMax = 100;
  if (counts.gaps < kGapsMin || counts.read > kReadingsPerGapMax * counts.gaps || intervals.size() < kGapsMin) return 0;
  return std::llround(std::ceil(2 * intervals[intervals.size() - 2 - intervals.size() / 500] / 1e3));
}

void note_entity(const series::Reading& reading, const series::ReadingFormat& format, std::vector<std::string>& entities) {
  constexpr std::size_t kEntitiesMax = 16;
  const auto add = [&](const std::string& name) {
    if (entities.size() < kEntitiesMax && !name.empty() && std::ranges::count(entities, name) == 0) entities.push_back(name);
  };
  if (!reading.unused) return;
  // Only a plain history has its `state` read under another name.
  if (format.sensor == "entity_id" && reading.unused->empty()) add(reading.sensor);
  if (reading.unused->size() == 1 && reading.unused->front().name == "entity_id") add(reading.unused->front().text);
}

}  // namespace

std::string Recording::account(std::size_t length, std::size_t hop) const {
  series::ReadingCounts windowed = counts;
  std::size_t incomplete = 0;
  for (const std::size_t run : run_lengths) {
    // With a hop above the length, the readings between two windows count as used.
    const std::size_t rest = run < length ? run : (run - length) % hop;
    incomplete += run < length ? rest : rest - std::min(rest, hop - std::min(hop, length));
  }
  windowed[series::Outcome::kUsed] -= incomplete;
  windowed[series::Outcome::kIncomplete] += incomplete;
  const bool are_gaps_costly = counts.gaps > 0 && 10 * incomplete > counts.read;
  return series::describe(windowed) +
         (are_gaps_costly ? ". If the sensor reports at uneven intervals, set `gap: never` in --readings and in the source" : "");
}

std::size_t Recording::count_windows(std::span<const ReadingRun> runs, std::size_t length) const {
  std::size_t count = 0;
  for (const ReadingRun& run : runs) count += std::max(run.size() / fields.size() + 1, length) - length;
  return count;
}

std::string Recording::csv(std::span<const ReadingRun> runs) const {
  std::string text(kRunColumn);
  for (const std::string& field : fields) text += fmt::format(",\"{}\"", fmt::join(split(field, '"'), "\"\""));
  for (std::size_t run = 0; run < runs.size(); ++run)
    for (std::size_t at = 0; at < runs[run].size(); at += fields.size())
      text += fmt::format("\n{},{}", run, fmt::join(std::span(runs[run]).subspan(at, fields.size()), ","));
  return text + "\n";
}

bool Recording::is_sparse(std::size_t field) const { return 2 * numbers[field] < std::ranges::max(numbers); }

series::ValueRange Recording::range_of(std::size_t field) const {
  series::ValueRange range{HUGE_VAL, -HUGE_VAL};
  for (const auto* part : {&train, &test})
    for (const ReadingRun& run : *part)
      for (std::size_t at = field; at < run.size(); at += fields.size())
        range = {std::min<double>(range.min, run[at]), std::max<double>(range.max, run[at])};
  return range;
}

Result<Recording> read_recording(const std::string& file, const RecordingOptions& options, bool spans_gaps) {
  TIDELINE_TRY(const std::string text, read_file(file, kFileBytesMax));
  series::ReadingFormat format = options.format;
  format.fields = options.input.field_names;
  if (format.fields.empty()) {
    TIDELINE_TRY(format.fields, series::parse_field_names(text, file, format));
  }
  if (format.fields.empty())
    return Error{ErrorCode::kInvalidArgument, printable(file, 400) + ": name the keys to read with --fields"};
  if (std::ranges::all_of(format.fields, series::is_number_cell))
    return Error{ErrorCode::kInvalidArgument,
                 printable(file, 400) + " needs a header row that names its columns as the sensor's messages do"};
  series::ReadingRules rules = options.rules;
  TIDELINE_CHECK_OK(series::check_first_field(rules, format.fields));
  rules.rate_hz = options.input.rate;
  rules.ranges.resize(format.fields.size());
  for (std::size_t i = 0; i < rules.ranges.size(); ++i)
    if (const auto range = options.input.range_of(i)) rules.ranges[i] = {range->min, range->max};

  series::SensorWindows windows({.channels = format.fields.size(), .spans_gaps = spans_gaps}, format.fields, rules);
  std::map<std::string, SensorRuns> sensors;
  std::vector<double> intervals;
  series::ColumnNotes columns;
  std::vector<std::size_t> numbers(format.fields.size());
  series::SensorColumnWatch machines(format);
  Recording recording;
  const series::TakeReading take = [&](const series::Reading& reading) {
    (void)machines.add(reading);
    (void)columns.add(reading);
    note_entity(reading, format, recording.entities);
    for (std::size_t i = 0; i < std::min(numbers.size(), reading.values.size()); ++i)
      if (std::isfinite(reading.values[i])) ++numbers[i];
    windows.add(reading, {}, [&](const std::string& name, const series::SampleWindow& row) {
      SensorRuns& sensor = sensors[name];
      if (row.follows_gap || sensor.runs.empty()) sensor.runs.emplace_back();
      sensor.runs.back().insert(sensor.runs.back().end(), row.values.begin(), row.values.end());
      ++sensor.readings;
      sensor.times_ms.push_back(reading.time && reading.time->is_date ? reading.time->ms : NAN);
      sensor.changes.resize(format.fields.size());
      for (std::size_t i = 0; i < sensor.changes.size(); ++i)
        sensor.changes[i].add(row.values[i], i < reading.values.size() ? reading.values[i] : NAN);
      if (reading.time && sensor.last_time && intervals.size() < kIntervalsSampled)
        intervals.push_back(reading.time->ms - sensor.last_time->ms);
      sensor.last_time = reading.time;
    });
    return true;
  };
  auto parsed = series::parse_readings(text, file, format, take);
  // As in a job: times that do not fit the local summer time are those of a clock without it.
  if (!parsed && format.time_zone.empty()) {
    format.time_zone = "UTC";
    parsed = series::parse_readings(text, file, format, take);
  }
  if (!parsed) return parsed.error();
  windows.restart(false);

  recording.fields = format.fields;
  recording.trends.resize(format.fields.size(), Trend::kConstant);
  for (auto& [name, sensor] : sensors) {
    hold_out(name, sensor, recording);
    recording.times_ms.insert(recording.times_ms.end(), sensor.times_ms.begin(), sensor.times_ms.end());
    for (std::size_t i = 0; i < sensor.changes.size(); ++i)
      recording.trends[i] = std::max(recording.trends[i], sensor.changes[i].trend());
  }
  recording.disjoint = describe_disjoint(sensors, recording.fields, recording.trends);
  std::ranges::sort(intervals);
  if (!intervals.empty()) recording.interval_ms = intervals[intervals.size() / 2];
  recording.numbers = std::move(numbers);
  recording.counts = windows.counts();
  if (!rules.gap && rules.on_invalid != series::OnInvalid::kRestart)
    recording.fitting_gap_s = fitting_gap_s(intervals, recording.counts);
  recording.columns = columns.describe() + machines.note();
  return recording;
}

}  // namespace tideline::train
