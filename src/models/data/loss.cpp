#include "models/data/loss.h"

#include <algorithm>
#include <cmath>
#include <vector>

#include <fmt/format.h>

namespace tideline::train {

Result<Loss> cross_entropy(const TensorView& logits, std::span<const std::int32_t> labels) {
  const TensorSpec& spec = *logits.spec;
  TIDELINE_TRY(const Bytes bytes, byte_size(spec.dtype, spec.shape));
  // One dimension has the classes, wherever the others of size 1 are: {n, 10}, {n, 10, 1, 1}, {n, 1, 1, 10}.
  const auto is_long = [](std::int64_t dim) { return dim != 1; };
  const std::size_t classes = labels.empty() ? 0 : bytes / sizeof(float) / labels.size();
  const bool is_rows = spec.dtype == DType::kFloat32 && spec.shape.size() >= 2 && classes > 0 &&
                       static_cast<std::size_t>(spec.shape[0]) == labels.size() && bytes == logits.bytes.size() &&
                       std::count_if(spec.shape.begin() + 1, spec.shape.end(), is_long) <= 1;
  if (!is_rows)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("cross-entropy takes float32[{}, classes] for {} labels, not {}: the model must end in one "
                             "row of classes for each sample",
                             labels.size(), labels.size(), describe(spec))};
  const auto* z = reinterpret_cast<const float*>(logits.bytes.data());
  Loss loss{.gradient = {.spec = spec, .data = Buffer(bytes)}};
  auto* gradient = reinterpret_cast<float*>(loss.gradient.data.data());
  const double rows = static_cast<double>(labels.size());
  for (std::size_t row = 0; row < labels.size(); ++row, z += classes, gradient += classes) {
    const auto label = static_cast<std::size_t>(labels[row]);
    if (labels[row] < 0 || label >= classes)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("label {} is not one of the model's {} classes (0 to {})", labels[row], classes, classes - 1)};
    const auto* const largest = std::max_element(z, z + classes);
    if (static_cast<std::size_t>(largest - z) == label) ++loss.correct;
    double sum = 0;
    for (std::size_t k = 0; k < classes; ++k) sum += std::exp(static_cast<double>(z[k]) - *largest);
    loss.mean += (std::log(sum) + *largest - z[label]) / rows;
    for (std::size_t k = 0; k < classes; ++k) {
      const double probability = std::exp(static_cast<double>(z[k]) - *largest) / sum;
      gradient[k] = static_cast<float>((probability - (k == label ? 1 : 0)) / rows);
    }
  }
  return loss;
}

Result<Loss> joint_cross_entropy(const TensorView& scores, std::span<const std::int32_t> labels,
                                 std::span<const double> weights) {
  const std::size_t rows = labels.size(), columns = rows == 0 ? 0 : scores.bytes.size() / sizeof(float) / rows;
  const std::size_t classes = columns / weights.size();
  if (classes == 0 || classes * weights.size() != columns)
    return Error{ErrorCode::kInvalidArgument, fmt::format("the model and its exits have {} classes together; each of the {} "
                                                          "must have as many as the others",
                                                          columns, weights.size())};
  const auto* const from = reinterpret_cast<const float*>(scores.bytes.data());
  Loss all{.gradient = {.spec = *scores.spec, .data = Buffer(scores.bytes.size())}};
  auto* const to = reinterpret_cast<float*>(all.gradient.data.data());
  const TensorSpec spec{"", DType::kFloat32, {static_cast<std::int64_t>(rows), static_cast<std::int64_t>(classes)}};
  std::vector<float> part(rows * classes);
  for (std::size_t k = 0; k < weights.size(); ++k) {
    for (std::size_t row = 0; row < rows; ++row)
      std::copy_n(from + row * columns + k * classes, classes, part.data() + row * classes);
    TIDELINE_TRY(const Loss loss, cross_entropy({&spec, std::as_bytes(std::span(part))}, labels));
    if (k == 0) all.correct = loss.correct;
    all.mean += weights[k] * loss.mean;
    const auto* const gradient = reinterpret_cast<const float*>(loss.gradient.data.data());
    for (std::size_t row = 0; row < rows; ++row)
      for (std::size_t c = 0; c < classes; ++c)
        to[row * columns + k * classes + c] = static_cast<float>(weights[k] * gradient[row * classes + c]);
  }
  return all;
}

Result<Loss> regression_loss(LossKind kind, const TensorView& outputs, std::span<const float> targets, std::size_t rows) {
  const TensorSpec& spec = *outputs.spec;
  if (spec.dtype != DType::kFloat32 || spec.shape.empty() || static_cast<std::size_t>(spec.shape[0]) != rows ||
      outputs.bytes.size() != targets.size_bytes())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("each sample has {} target values, but the model returns {} for a batch of {}",
                             targets.size() / rows, describe(spec), rows)};
  Buffer numbers(outputs.bytes.size());
  Loss loss{.gradient = {.spec = spec, .data = std::move(numbers)}};
  const auto* const predicted = reinterpret_cast<const float*>(outputs.bytes.data());
  auto* const gradient = reinterpret_cast<float*>(loss.gradient.data.data());
  const auto count = static_cast<double>(targets.size());
  for (std::size_t i = 0; i < targets.size(); ++i) {
    const double error = static_cast<double>(predicted[i]) - targets[i], size = std::abs(error);
    double value = error * error, slope = 2 * error;
    if (kind == LossKind::kMae) {
      value = size;
      slope = error == 0 ? 0 : std::copysign(1.0, error);
    } else if (kind == LossKind::kHuber) {
      value = size <= 1 ? value / 2 : size - 0.5;
      slope = std::clamp(error, -1.0, 1.0);
    }
    loss.mean += value / count;
    gradient[i] = static_cast<float>(slope / count);
  }
  return loss;
}

}  // namespace tideline::train
