#include "train/tune/rate.h"

#include <algorithm>
#include <cmath>
#include <numbers>

#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline::train {
namespace {

// The distributions must follow the tensor, which changes at the student's much smaller learning rate.
constexpr double kDistributionRate = 0.05;
// A constant channel costs 0.05 bits at this scale; a smaller one would only make gradients steep.
constexpr float kLogScaleMin = -4;

struct Softplus {
  double value, slope;
};
Softplus softplus(double x) {
  const double small = std::exp(-std::abs(x));
  return {std::max(x, 0.0) + std::log1p(small), (x > 0 ? 1 : small) / (1 + small)};
}

// Elements of one channel of one sample.
std::size_t plane_of(const TensorView& values) {
  return values.bytes.size() / sizeof(float) / static_cast<std::size_t>(values.spec->shape[0] * values.spec->shape[1]);
}

std::vector<float> fitted_distributions(std::span<const float> numbers, std::size_t channels, std::size_t plane) {
  std::vector<double> sums(channels), squares(channels);
  for (std::size_t i = 0; i < numbers.size(); ++i) {
    sums[i / plane % channels] += numbers[i];
    squares[i / plane % channels] += static_cast<double>(numbers[i]) * numbers[i];
  }
  const double count = static_cast<double>(numbers.size()) / static_cast<double>(channels);
  std::vector<float> model;
  for (std::size_t c = 0; c < channels; ++c) {
    const double mean = sums[c] / count, variance = std::max(squares[c] / count - mean * mean, 1.0 / 12);
    model.push_back(static_cast<float>(mean));
    model.push_back(static_cast<float>(std::log(std::sqrt(3 * variance) / std::numbers::pi)));
  }
  return model;
}

}  // namespace

Loss logistic_bits(const TensorView& values, std::span<const float> model, std::span<float> model_gradient) {
  const std::size_t count = values.bytes.size() / sizeof(float), plane = plane_of(values), channels = model.size() / 2;
  const auto* const numbers = reinterpret_cast<const float*>(values.bytes.data());
  Loss loss{.gradient = {.spec = *values.spec, .data = Buffer(values.bytes.size())}};
  auto* const gradient = reinterpret_cast<float*>(loss.gradient.data.data());
  std::ranges::fill(model_gradient, 0.0F);
  const double share = 1 / (std::numbers::ln2 * static_cast<double>(count));
  for (std::size_t first = 0; first < count; first += plane) {
    const std::size_t channel = first / plane % channels;
    const double mean = model[2 * channel], width = std::exp(-static_cast<double>(model[2 * channel + 1]));
    // sigmoid(u) - sigmoid(l) = sigmoid(u) sigmoid(-l) (1 - exp(l - u)), which stays exact far from the mean.
    double nats = -std::log(-std::expm1(-width)) * static_cast<double>(plane);
    double of_mean = 0, of_scale = width / std::expm1(width) * static_cast<double>(plane);
    for (std::size_t i = first; i < first + plane; ++i) {
      const double upper = (numbers[i] - mean + 0.5) * width, lower = upper - width;
      const Softplus below = softplus(-upper), above = softplus(lower);
      const double slope = (above.slope - below.slope) * width;
      nats += below.value + above.value;
      gradient[i] = static_cast<float>(share * slope);
      of_mean -= slope;
      of_scale += below.slope * upper - above.slope * lower;
    }
    loss.mean += share * nats;
    model_gradient[2 * channel] += static_cast<float>(share * of_mean);
    model_gradient[2 * channel + 1] += static_cast<float>(share * of_scale);
  }
  return loss;
}

Result<Loss> RateEstimate::bits(const Tensor& values) {
  const std::vector<std::int64_t>& shape = values.spec.shape;
  if (shape.size() < 2 || values.data.empty() || (optimiser_ && model_.size() != 2 * static_cast<std::size_t>(shape[1])))
    return Error{ErrorCode::kInvalidArgument, fmt::format("a rate needs a fixed number of channels, but '{}' is {}",
                                                          printable(values.spec.name), describe(values.spec))};
  const std::span numbers(reinterpret_cast<const float*>(values.data.data()), values.data.size() / sizeof(float));
  std::vector<float> noisy(numbers.begin(), numbers.end());
  for (float& number : noisy) number += static_cast<float>(noise_.unit() - 0.5);
  if (!optimiser_) {
    model_ = fitted_distributions(noisy, static_cast<std::size_t>(shape[1]), plane_of(view(values)));
    optimiser_.emplace(OptimiserSettings{.name = OptimiserSettings::Name::kAdam}, model_.size());
  }
  std::vector<float> gradient(model_.size());
  Loss loss = logistic_bits({&values.spec, std::as_bytes(std::span(noisy))}, model_, gradient);
  optimiser_->step(model_, gradient, kDistributionRate);
  for (std::size_t i = 1; i < model_.size(); i += 2) model_[i] = std::max(model_[i], kLogScaleMin);
  return loss;
}

}  // namespace tideline::train
