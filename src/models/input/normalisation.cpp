#include "models/input/normalisation.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

namespace tideline {

std::string normalisation_problem(std::span<const float> mean, std::span<const float> std) {
  constexpr float kByteMax = 255;
  // No deviation of bytes in pictures is smaller, and none of values from 0 to 1 larger.
  constexpr float kLeastOfBytes = 10;
  for (const float value : std)
    if (!(value >= 1e-6F)) return fmt::format("std is a divisor: expected more than 0, found {:g}", value);
  const auto is_large = [](float value) { return !(std::abs(value) <= 1); };
  const bool is_mean_of_bytes = std::any_of(mean.begin(), mean.end(), is_large);
  const bool is_std_of_bytes = std::any_of(std.begin(), std.end(), [](float value) { return value > kLeastOfBytes; });
  if (!is_mean_of_bytes && !is_std_of_bytes) return {};
  // With the mean of bytes and a std of 1 the model takes bytes from which the mean was taken.
  const bool is_std_one = std::all_of(std.begin(), std.end(), [](float value) { return value == 1; });
  const auto shown = [&](std::span<const float> values, bool are_of_bytes) {
    std::string text;
    for (const float value : values)
      text += fmt::format("{}{:.4g}", text.empty() ? "" : ", ", are_of_bytes ? value / kByteMax : value);
    return values.size() == 1 ? text : "[" + text + "]";
  };
  return fmt::format("mean and std apply to values from 0 to 1, but these are for bytes (0 to 255): write mean {} and std {}",
                     shown(mean, is_mean_of_bytes), shown(std, is_std_of_bytes || (is_mean_of_bytes && is_std_one)));
}

}  // namespace tideline
