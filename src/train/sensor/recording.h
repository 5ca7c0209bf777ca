// One file of readings, cleaned by the rules of a live source and divided in time for training and testing. Thread-safe.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <vector>

#include "models/data/recordings.h"

namespace tideline::train {

// Readings of one sensor without a gap, as [readings, fields].
using ReadingRun = std::vector<float>;

struct Recording {
  struct Sensor {
    std::string name;
    std::size_t train_end = 0, test_end = 0;  // its runs follow those of the previous sensor, and end here
    bool is_run_divided = false;              // its first run in `test` continues its last in `train`
  };
  std::vector<Sensor> sensors;
  std::vector<std::string> fields;
  std::vector<ReadingRun> train;
  std::vector<ReadingRun> test;  // the last fifth of each sensor's readings
  double interval_ms = 0;        // the median; 0: the readings have no time
  std::string account;           // how many readings were used, and why not the others
  bool is_clean = true;          // all were used, and there is no gap

  std::size_t count_windows(std::span<const ReadingRun> runs, std::size_t length) const;
  // With the number of each run in the column kRunColumn.
  std::string csv(std::span<const ReadingRun> runs) const;
  // Whether the field only counts up, as a row number or an hour meter does.
  bool is_counter(std::size_t field) const;
  series::ValueRange range_of(std::size_t field) const;
};
inline constexpr std::string_view kRunColumn = "tideline_run";

// Of options.input, uses the fields, ranges and rate.
Result<Recording> read_recording(const std::string& file, const RecordingOptions& options);

}  // namespace tideline::train
