// The times that an emulated node's segments take before its slowdown, where they are given instead of measured.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "core/base/units.h"

namespace tideline {

// A package does not name its model, so this is all that identifies a segment.
struct SegmentRun {
  std::uint32_t first_block = 0;
  std::uint32_t last_block = 0;
  Bytes input_bytes = 0;
  Bytes output_bytes = 0;
};

// Returns nothing for a segment that it does not know. Thread-safe.
using SegmentTimes = std::function<std::optional<Nanos>(const SegmentRun&)>;

}  // namespace tideline
