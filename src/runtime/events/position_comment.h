// A node stores each result with its frame, or the frame's header. For a video that is read in full, a JPEG comment in it says
// where the frame is in the file. Pure functions.
#pragma once

#include <optional>
#include <string>

namespace tideline {

// Unchanged without a position, or if it is no JPEG. REQUIRES: 0 <= position_ms < 1e16.
std::string with_position(std::string jpeg, std::optional<double> position_ms);
// Removes that comment, if there is one.
std::optional<double> take_position(std::string& jpeg);

}  // namespace tideline
