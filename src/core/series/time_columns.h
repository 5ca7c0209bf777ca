// Which columns of a CSV text, or keys of a JSON object, may hold the time, and which complete it. Pure functions.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "core/series/reading.h"
#include "core/series/time_parts.h"

namespace tideline::series {

// A column or key that has no other use.
struct FreeColumn {
  std::string name;
  std::size_t position = 0;
  std::vector<std::string> cells = {};  // the filled ones of the first rows
  bool is_json_number = false;
  bool is_named = false;  // it counts as having a usual name
};

struct TimePlaces {
  std::optional<TimePlace> presumed;
  std::vector<TimePlace> possible;  // for TimeChoice, by preference; empty if there is nothing to choose
};
// `stated`: the column that `time` names. `presumes_dates`: also those under an unusual name, before they have changed.
TimePlaces find_times(const std::vector<FreeColumn>& columns, std::optional<std::size_t> stated, bool presumes_dates,
                      const ReadingFormat& format);

}  // namespace tideline::series
