#include "train/tune/squared_error.h"

#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline::train {

Result<Loss> relative_squared_error(const TensorView& values, std::span<const float> target) {
  if (values.spec->dtype != DType::kFloat32 || values.bytes.size() != target.size_bytes() || target.empty())
    return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' is {}, but its target has {} numbers",
                                                          printable(values.spec->name), describe(*values.spec), target.size())};
  double squares = 0;
  for (const double number : target) squares += number * number;
  const double scale = 1 / (squares > 0 ? squares : static_cast<double>(target.size()));
  Loss loss{.gradient = {.spec = *values.spec, .data = Buffer(values.bytes.size())}};
  const auto* const numbers = reinterpret_cast<const float*>(values.bytes.data());
  auto* const gradient = reinterpret_cast<float*>(loss.gradient.data.data());
  for (std::size_t i = 0; i < target.size(); ++i) {
    const double error = static_cast<double>(numbers[i]) - target[i];
    loss.mean += scale * error * error;
    gradient[i] = static_cast<float>(2 * scale * error);
  }
  return loss;
}

}  // namespace tideline::train
