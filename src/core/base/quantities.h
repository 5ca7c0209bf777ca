// Times and rates of flags, task keys and library options, which may be written with or without their unit. Pure.
#pragma once

#include <string_view>

#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline {

// As parse_duration(); a plain number is seconds.
Result<Millis> parse_seconds(std::string_view text);
// The same for times that people also think of in milliseconds: a plain number of 10 or more is refused as ambiguous.
Result<Millis> parse_latency(std::string_view text);
// "5", "5/s", "5fps", "30/min", "0.5/h" -> per second, from `least` to `most`.
Result<double> parse_frequency(std::string_view text, double least, double most);

class YamlNode;
// parse_latency() for a key of a file.
Result<Millis> read_time(const YamlNode& node, Millis fallback);

}  // namespace tideline
