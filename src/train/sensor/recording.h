// One file of readings, cleaned by the rules of a live source and divided in time for training and testing. Thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "core/series/reading_counts.h"
#include "models/data/recordings.h"

namespace tideline::train {

// Readings of one sensor without a gap, as [readings, fields].
using ReadingRun = std::vector<float>;

// How a field changes. Where sensors differ, the later value applies, so that a doubt keeps the field in the model.
enum class Trend : std::uint8_t {
  kConstant,
  kCounter,  // only up, or one way to the end of the recording, as a row number, an hour meter or a date
  kOneWay,   // nearly always in one direction, but it levels off, repeats its values or changes too rarely to tell
  kBothWays,
};

struct Recording {
  struct Sensor {
    std::string name;
    std::size_t train_end = 0, test_end = 0;  // its runs follow those of the previous sensor, and end here
    bool is_run_divided = false;              // its first run in `test` continues its last in `train`
  };
  std::vector<Sensor> sensors;
  std::vector<std::string> fields;
  std::vector<ReadingRun> train;
  std::vector<ReadingRun> test;          // the last fifth of each sensor's readings
  double interval_ms = 0;                // the median; 0: the readings have no time
  std::string columns;                   // which one is the time, and which are not read
  std::string disjoint;                  // a field whose ranges in two sensors do not overlap; empty: there is none
  series::ReadingCounts counts;          // for windows of one reading
  std::vector<std::size_t> run_lengths;  // in readings, before the test's part was held out
  std::vector<std::size_t> numbers;      // for each field, the readings in which it has one
  std::vector<Trend> trends;             // for each field

  std::vector<double> times_ms;       // the date of each reading, sensor by sensor; NaN: it has none
  std::vector<std::string> entities;  // some values of the column `entity_id`
  std::string input_name;             // of the model's tensor, as in renamed_state.h; empty: the usual one
  // For a sensor that reports so unevenly that the default rule finds many gaps: a `gap` beyond its regular pauses. Otherwise 0.
  std::int64_t fitting_gap_s = 0;

  // How many readings a run with such windows uses, and why not the others. Advises `gap: never` where gaps cost many.
  std::string account(std::size_t length, std::size_t hop) const;
  std::size_t count_windows(std::span<const ReadingRun> runs, std::size_t length) const;
  // With the number of each run in the column kRunColumn.
  std::string csv(std::span<const ReadingRun> runs) const;
  bool is_counter(std::size_t field) const { return trends[field] == Trend::kCounter; }
  // Whether the field has a number in fewer than half as many readings as another field.
  bool is_sparse(std::size_t field) const;
  series::ValueRange range_of(std::size_t field) const;
};
inline constexpr std::string_view kRunColumn = "tideline_run";

// Of options.input, uses the fields, ranges and rate. `spans_gaps`: as in WindowShape.
Result<Recording> read_recording(const std::string& file, const RecordingOptions& options, bool spans_gaps = false);

}  // namespace tideline::train
