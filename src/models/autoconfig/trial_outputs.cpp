#include "models/autoconfig/trial_outputs.h"

#include <algorithm>
#include <cmath>

#include "core/base/characters.h"
#include "models/output/floats.h"

namespace tideline {

bool Numbers::is_named(std::initializer_list<std::string_view> words) const {
  const std::string name = lower_case(spec.name);
  return std::ranges::any_of(words, [&](std::string_view word) { return name.find(word) != std::string::npos; });
}

bool Numbers::has_whole_values() const {
  return std::ranges::all_of(values, [](float value) { return value == std::floor(value); });
}

std::vector<Numbers> numbers_of(const std::vector<Tensor>& outputs) {
  std::vector<Numbers> all;
  for (const Tensor& output : outputs) {
    all.push_back({output.spec, {}});
    if (const auto floats = Floats::of_numbers(view(output)))
      all.back().values.assign(floats->values().begin(), floats->values().end());
  }
  return all;
}

std::int64_t TrialOutputs::cells() const {
  std::int64_t count = 0;
  for (const std::uint32_t stride : {8U, 16U, 32U}) count += std::int64_t{width / stride} * (height / stride);
  return count;
}

bool TrialOutputs::is_dense(std::int64_t rows) const {
  return rows > kSelectedBoxesMax || rows == cells() || rows == 3 * cells();
}

}  // namespace tideline
