// What a feed of readings knows about its sensors, and their results do not show. Values.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/base/units.h"

namespace tideline::series {

// A reading from which no result follows: some of its fields have no usable value, or its sensor has had no window yet.
struct UncheckedReading {
  std::string sensor = {};
  std::vector<std::string> missing = {};  // those fields; empty: the reading was used
  std::uint64_t sequence = 0;             // of the sensor's last window
  // Those that have been missing for longer than a gap, by the sensor's own dates. Set only when they change.
  std::vector<std::string> dead = {};
  std::int64_t time_ms = 0;  // with `dead`: the reading's date
};
using OnUncheckedReading = std::function<void(const UncheckedReading&)>;

struct SilenceRules {
  std::optional<Millis> gap = {};
  Millis timeout{0};
  bool is_recording = false;  // it ends, and is never silent
};

}  // namespace tideline::series
