// The one rule that finds a column which tells machines apart, for CSV, JSON and live topics
// (docs/guides/sensors.md#several-machines-in-one-file). Not thread-safe.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/series/reading.h"

namespace tideline::series {

// The rule sees the first kCheckedRun readings of every kCheckedPeriod, and every kOverviewStep-th. These need Reading::unused.
inline constexpr std::size_t kCheckedRun = 1024, kCheckedPeriod = 16 * kCheckedRun, kOverviewStep = 32;

// Refuses a text with such a column.
class SensorColumnCheck {
 public:
  // `fields`: their names, if they have any.
  explicit SensorColumnCheck(std::vector<std::string> fields) : fields_(std::move(fields)) {}

  // Every reading, in the order of the text.
  Status add(const Reading& reading);
  // After the last one.
  Status finish();

 private:
  Status check(std::vector<Reading> rows, bool are_successive) const;

  std::vector<std::string> fields_;
  std::size_t count_ = 0;
  std::vector<Reading> run_;
  std::size_t run_bytes_ = 0;
  std::vector<Reading> overview_;  // of the whole text, for machines that follow each other in long blocks
  std::size_t overview_bytes_ = 0;
  std::size_t overview_step_ = kOverviewStep;
};

// Names such a column of each topic, also where the evidence would not refuse a text.
class SensorColumnWatch {
 public:
  explicit SensorColumnWatch(const ReadingFormat& format)
      : fields_(format.fields), is_off_(format.is_one_sensor || !format.sensor.empty()) {}

  // Returns the advice, once for each topic. Otherwise it is empty.
  std::string add(const Reading& reading, std::string_view topic = {});
  // The first advice, as the end of the line about columns, or empty.
  const std::string& note() const { return note_; }

 private:
  struct Topic {
    std::size_t count = 0;
    std::vector<Reading> rows;
    bool is_advised = false;
  };

  std::vector<std::string> fields_;
  bool is_off_;
  std::map<std::string, Topic, std::less<>> topics_;
  std::size_t bytes_ = 0;  // of all rows
  std::string note_;
};

}  // namespace tideline::series
