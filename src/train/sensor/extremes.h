// Readings that lie far from all others, such as a logger's code for "no value" or a dropout. They set a limit of the model, so
// training names them. It does not remove them, because a rare stop looks the same. Pure.
#pragma once

#include <span>
#include <string>
#include <vector>

namespace tideline::train {

// A note for each side that has some. `times_ms`: the date of each value, or NaN.
std::vector<std::string> describe_extremes(const std::string& field, std::span<const float> values,
                                           std::span<const double> times_ms);

}  // namespace tideline::train
