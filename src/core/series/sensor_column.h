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

// Whether a few values follow each other in a fixed order, apart from a lost row now and then.
bool take_strict_turns(const std::vector<std::string>& cells);

class SensorColumnCheck {
 public:
  // `fields`: their names, if they have any.
  explicit SensorColumnCheck(std::vector<std::string> fields) : fields_(std::move(fields)) {}

  // Every reading, in the order of the text.
  Status add(const Reading& reading);
  // Checks the readings that add() has not checked yet.
  Status finish();

 private:
  std::vector<std::string> fields_;
  std::size_t count_ = 0;
  std::vector<Reading> run_;
};

}  // namespace tideline::series
