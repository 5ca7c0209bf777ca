// SensorColumnCheck: refuses a text whose rows take turns among several machines, since a window would mix them
// (docs/guides/sensors.md#several-machines-in-one-file). The same for CSV and JSON. Not thread-safe.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/series/reading.h"

namespace tideline::series {

// The check looks at the first kCheckedRun readings of every kCheckedPeriod, which need Reading::unused.
inline constexpr std::size_t kCheckedRun = 1024, kCheckedPeriod = 16 * kCheckedRun;

Error several_sensors_error(std::string_view column, std::string_view one, std::string_view other);

// How often neighbouring cells differ, if a few values take strict turns, or a few names change in many rows. Otherwise 0.
std::size_t count_turns(const std::vector<std::string>& cells);
// The end of the line about columns that suggests `sensor`.
std::string sensor_advice(std::string_view column);
// What ColumnNotes calls a field, since a reading has no names for its values.
std::string field_label(std::size_t field);
// Gives that field its name in the line about columns. Removes the advice where the format leaves no doubt.
std::string apply_format_to_advice(std::string line, const ReadingFormat& format);

class SensorColumnCheck {
 public:
  // `fields`: their names, if they have any. `are_guessed`: nobody has chosen them, so they are as suspect as unread columns.
  explicit SensorColumnCheck(std::vector<std::string> fields, bool are_guessed = false)
      : fields_(std::move(fields)), are_guessed_(are_guessed) {}

  // Every reading, in the order of the text.
  Status add(const Reading& reading);
  // Checks the readings that add() has not checked yet.
  Status finish();

 private:
  // `rows`: all, or those of one named sensor.
  Status check_rows(const std::vector<Reading>& rows) const;

  std::vector<std::string> fields_;
  bool are_guessed_;
  std::size_t count_ = 0;
  std::vector<Reading> run_;
};

}  // namespace tideline::series
