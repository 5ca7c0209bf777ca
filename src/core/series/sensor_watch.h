// What a feed of readings knows about its sensors, and their results do not show. Values.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "core/base/units.h"

namespace tideline::series {

// A reading was left out because of this field.
struct DeadField {
  std::string sensor = {};
  std::string field = {};
  std::uint64_t sequence = 0;  // of the sensor's last window
  // Set once, to the reading's date, when the sensor's own times show that the field has been unusable for longer than a gap.
  std::optional<std::int64_t> overdue_ms = {};
};
using OnDeadField = std::function<void(const DeadField&)>;

struct SilenceRules {
  std::optional<Millis> gap = {};
  Millis timeout{0};
  bool is_recording = false;  // it ends, and is never silent
};

}  // namespace tideline::series
