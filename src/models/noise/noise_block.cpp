#include "models/noise/noise_block.h"

#include <algorithm>
#include <cmath>

#include "core/base/check.h"
#include "models/noise/discrete_sampler.h"

namespace tideline {
namespace {

__extension__ using WideNorm = unsigned __int128;

// Rounding in the calibration must never widen the bound.
constexpr double kCalibrationMargin = 1 - 1e-12;

}  // namespace

double clipped_norm(NoiseMechanism mechanism, std::span<const float> features) {
  const bool is_l1 = mechanism == NoiseMechanism::kLaplace;
  double sum = 0;
  for (const double value : features)
    if (std::isfinite(value)) sum += is_l1 ? std::abs(value) : value * value;
  return is_l1 ? sum : std::sqrt(sum);
}

// Every order gives a valid bound, so a coarse search costs a little noise and never privacy.
double gaussian_multiplier(double epsilon, double delta) {
  constexpr int kOrdersPerDecade = 200;
  constexpr int kDecades = 6;
  double rho = 0;  // 1 / (2 z^2)
  for (int i = -kDecades * kOrdersPerDecade; i <= kDecades * kOrdersPerDecade; ++i) {
    const double above_one = std::pow(10.0, static_cast<double>(i) / kOrdersPerDecade);
    const double order = 1 + above_one;
    const double conversion = std::log(above_one / order) - (std::log(delta) + std::log1p(above_one)) / above_one;
    rho = std::max(rho, (epsilon - conversion) / order);
  }
  return std::sqrt(1 / (2 * rho));
}

Result<NoiseBlock> NoiseBlock::make(const NoiseSection& section) {
  TIDELINE_CHECK_OK(check_noise_numbers(section));
  const double multiplier =
      section.mechanism == NoiseMechanism::kLaplace ? 1 / section.epsilon : gaussian_multiplier(section.epsilon, section.delta);
  // Any two inputs are neighbours, so the sensitivity is twice the bound.
  const auto bound = static_cast<std::int64_t>(kCalibrationMargin * static_cast<double>(kNoiseScale) / (2 * multiplier));
  TIDELINE_CHECK(bound >= 1);
  return NoiseBlock(section.mechanism, bound, section.clip / static_cast<double>(bound));
}

double NoiseBlock::scale() const { return step_ * static_cast<double>(kNoiseScale); }

std::vector<std::int64_t> NoiseBlock::clipped(std::span<const float> features) const {
  const bool is_l1 = mechanism_ == NoiseMechanism::kLaplace;
  const auto bound = static_cast<double>(bound_);
  const double factor = bound / std::max(clipped_norm(mechanism_, features), bound * step_);
  const auto weight = [&](std::int64_t steps) {
    const auto magnitude = static_cast<WideNorm>(std::abs(steps));
    return is_l1 ? magnitude : magnitude * magnitude;
  };
  // The norm above has rounding errors. This budget has none, and the guarantee rests on it alone.
  WideNorm budget = weight(bound_);
  std::vector<std::int64_t> points(features.size());
  for (std::size_t i = 0; i < features.size(); ++i) {
    if (!std::isfinite(features[i])) continue;
    auto steps = static_cast<std::int64_t>(static_cast<double>(features[i]) * factor);
    while (weight(steps) > budget) steps -= steps / 1024 + (steps > 0 ? 1 : -1);
    budget -= weight(steps);
    points[i] = steps;
  }
  return points;
}

Status NoiseBlock::apply(std::span<float> features) const {
  const std::vector<std::int64_t> points = clipped(features);
  DiscreteSampler sampler;
  for (std::size_t i = 0; i < points.size(); ++i) {
    const std::int64_t noise = mechanism_ == NoiseMechanism::kLaplace ? sampler.laplace() : sampler.gaussian();
    features[i] = static_cast<float>(static_cast<double>(points[i] + noise) * step_);
  }
  if (!sampler.failed()) return {};
  std::ranges::fill(features, 0.0F);
  return Error{ErrorCode::kInternal, "OpenSSL's random generator failed"};
}

}  // namespace tideline
