// The settings of the rule for gaps and unusable readings. A value.
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <vector>

#include "core/base/units.h"

namespace tideline::series {

// What follows a reading with a field that is missing, unavailable or out of range.
enum class OnInvalid : std::uint8_t {
  kSkip,     // the reading is left out, and the window goes on
  kRepeat,   // the field takes its previous value, unless that is too old
  kRestart,  // the reading is left out, and counts as a gap
  kJoin,     // the other fields wait for it, and together they make one reading
};

// Both ends included.
struct ValueRange {
  double min = -std::numeric_limits<float>::max();
  double max = std::numeric_limits<float>::max();
  bool operator==(const ValueRange&) const = default;
};

struct ReadingRules {
  // A longer time between two readings restarts the window. Nothing: five usual intervals.
  std::optional<Millis> gap = {};
  OnInvalid on_invalid = OnInvalid::kSkip;
  std::vector<ValueRange> ranges = {};  // of the first fields
  double rate_hz = 0;                   // that the model expects of each sensor; 0: not stated
  // Of a value that is repeated or joined. Nothing: half a window of readings, or for a join the limit of a gap.
  std::optional<Millis> max_age = {};
  std::string first = {};  // the field that begins a round of a join; empty: see round_start.h
  bool operator==(const ReadingRules&) const = default;
};

}  // namespace tideline::series
