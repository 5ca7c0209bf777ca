#include "models/compress/bottleneck/transform.h"

#include <algorithm>
#include <cmath>
#include <numeric>

namespace tideline::compression {
namespace {

// Of the mean sensitivity, added in every direction: the gradients of a few samples miss some.
constexpr double kSensitivityFloor = 1e-2;
constexpr std::size_t kProbePatches = 4096;
// The largest value seen takes this share of int8's range.
constexpr float kPeakCode = 96;
// A component stays if it is not 0 in at least this share of the patches in which the first one is not.
constexpr double kActiveShareMin = 0.04;

// A row for each patch of map - mean.
Matrix patch_rows(const PatchGrid& grid, std::span<const float> map, std::span<const float> mean) {
  Matrix rows = Matrix::zeros(grid.patches(), grid.patch_values());
  const std::size_t side = grid.side, columns = grid.columns();
  for (std::size_t c = 0, i = 0; c < grid.channels; ++c)
    for (std::size_t y = 0; y < grid.height; ++y)
      for (std::size_t column = 0; column < columns; ++column) {
        float* to = &rows(y / side * columns + column, (c * side + y % side) * side);
        for (std::size_t x = column * side; x < std::min(grid.width, (column + 1) * side); ++x, ++i)
          *to++ = mean.empty() ? map[i] : map[i] - mean[i];
      }
  return rows;
}

void scale_values(std::span<float> values, double factor) {
  for (float& value : values) value *= static_cast<float>(factor);
}

// The mean outer product of the patches.
Result<Matrix> second_moment(const PatchGrid& grid, const FeatureMaps& maps, std::span<const float> mean,
                             const Control& control) {
  Matrix gram;
  for (std::size_t i = 0; i < maps.size(); ++i) {
    TIDELINE_CHECK_OK(control.check());
    add_gram(gram, patch_rows(grid, maps[i], mean));
    control.report({.what = "Fitting the bottleneck", .done = i + 1, .total = maps.size()});
  }
  scale_values(gram.values, 1 / static_cast<double>(maps.size() * grid.patches()));
  return gram;
}

double trace_of(const Matrix& square) {
  double sum = 0;
  for (std::size_t i = 0; i < square.rows; ++i) sum += static_cast<double>(square(i, i));
  return sum;
}

// W with W^T W = S, and the transpose of its inverse.
struct Whitening {
  Matrix forward, backward;
};

Result<Whitening> whitening_of(const TransformData& data, double variance, const Control& control) {
  const std::size_t size = data.grid.patch_values();
  Matrix sensitivity = Matrix::zeros(size, size);
  if (!data.gradients.empty()) {
    TIDELINE_TRY(sensitivity, second_moment(data.grid, data.gradients, {}, control));
    scale_values(sensitivity.values, static_cast<double>(data.grid.patches()) / static_cast<double>(data.outputs));
  }
  if (trace_of(sensitivity) == 0)
    for (std::size_t i = 0; i < size; ++i) sensitivity(i, i) = static_cast<float>(1 / variance);
  const double floor = kSensitivityFloor * trace_of(sensitivity) / static_cast<double>(size);
  TIDELINE_TRY(const EigenPairs pairs, symmetric_eigen(sensitivity));
  Whitening whitening{pairs.vectors, pairs.vectors};
  for (std::size_t i = 0; i < size; ++i) {
    const double root = std::sqrt(std::max(pairs.values[i], 0.0) + floor);
    scale_values(whitening.forward.row(i), root);
    scale_values(whitening.backward.row(i), 1 / root);
  }
  return whitening;
}

// Spread over all maps and positions.
Matrix probe_patches(const TransformData& data) {
  FeatureMaps all = data.features;
  all.insert(all.end(), data.others.begin(), data.others.end());
  const std::size_t patches = data.grid.patches(), each = std::clamp<std::size_t>(kProbePatches / all.size(), 1, patches);
  Matrix probes{0, data.grid.patch_values()};
  for (std::size_t i = 0; i < all.size(); ++i) {
    const Matrix rows = patch_rows(data.grid, all[i], data.mean);
    for (std::size_t k = 0; k < each; ++k, ++probes.rows) {
      const auto row = rows.row((i + k * patches / each) % patches);
      probes.values.insert(probes.values.end(), row.begin(), row.end());
    }
  }
  return probes;
}

std::vector<double> average_of(const FeatureMaps& maps) {
  std::vector<double> mean(maps.front().size());
  for (const std::span<const float> map : maps)
    for (std::size_t i = 0; i < mean.size(); ++i) mean[i] += static_cast<double>(map[i]);
  for (double& value : mean) value /= static_cast<double>(maps.size());
  return mean;
}

}  // namespace

MeanMap mean_map(const PatchGrid& grid, const FeatureMaps& maps, const FeatureMaps& others, std::optional<double> background) {
  const std::vector<double> own = average_of(maps), wanted = average_of(others);
  const std::size_t plane = grid.height * grid.width;
  std::vector<double> levels(grid.channels);
  for (std::size_t i = 0; i < own.size(); ++i) levels[i / plane] += own[i] / static_cast<double>(plane);
  double product = 0, square = 0;
  for (std::size_t i = 0; i < own.size(); ++i) {
    const double deviation = own[i] - levels[i / plane];
    product += deviation * (wanted[i] - levels[i / plane]);
    square += deviation * deviation;
  }
  const double weight = background.value_or(square > 0 ? std::clamp(product / square, 0.0, 1.0) : 0);
  MeanMap mean{std::vector<float>(own.size())};
  for (std::size_t i = 0; i < own.size(); ++i) mean.values[i] = static_cast<float>(std::lerp(levels[i / plane], own[i], weight));
  double variance = 0;
  for (const std::span<const float> map : others)
    for (std::size_t i = 0; i < map.size(); ++i) variance += std::pow(static_cast<double>(map[i]) - levels[i / plane], 2);
  if (variance > 0) mean.explained = weight * (2 * product - weight * square) * static_cast<double>(others.size()) / variance;
  return mean;
}

Result<Transform> Transform::fit(const TransformData& data, const Control& control) {
  TIDELINE_TRY(const Matrix covariance, second_moment(data.grid, data.features, data.mean, control));
  const double variance = trace_of(covariance);
  const double level = std::inner_product(data.mean.begin(), data.mean.end(), data.mean.begin(), 0.0);
  if (variance * static_cast<double>(data.grid.patches()) <= 1e-10 * level)
    return Error{ErrorCode::kUnsupported, "all samples are the same at the cut: give frames that differ"};
  TIDELINE_TRY(const Whitening whitening, whitening_of(data, variance, control));
  TIDELINE_CHECK_OK(control.check());
  TIDELINE_TRY(const EigenPairs components,
               symmetric_eigen(multiply_abt(multiply(whitening.forward, covariance), whitening.forward)));
  Transform transform;
  transform.grid_ = data.grid;
  transform.mean_.assign(data.mean.begin(), data.mean.end());
  transform.analysis_ = multiply(components.vectors, whitening.forward);
  transform.synthesis_ = multiply(components.vectors, whitening.backward);
  transform.probes_ = multiply_abt(transform.analysis_, probe_patches(data));
  transform.channels_max_ = std::min(data.channels_max, data.grid.patch_values());
  for (std::size_t k = 0; k < transform.probes_.rows; ++k) {
    const auto [low, high] = std::ranges::minmax(transform.probes_.row(k));
    transform.peaks_.push_back(std::max(-low, high));
  }
  return transform;
}

float Transform::step_of(std::size_t channel, double step) const {
  return std::max(static_cast<float>(step), peaks_[channel] / kPeakCode);
}

std::size_t Transform::channels_at(double step) const {
  const auto active = [&](std::size_t k) {
    const auto half = static_cast<float>(step / 2);
    return static_cast<double>(std::ranges::count_if(probes_.row(k), [&](float value) { return std::abs(value) > half; }));
  };
  const double least = kActiveShareMin * active(0);
  std::size_t channels = channels_max_;
  while (channels > 1 && active(channels - 1) <= least) --channels;
  return channels;
}

double Transform::error_at(double step) const {
  const std::size_t channels = channels_at(step);
  double squares = 0;
  for (std::size_t k = 0; k < probes_.rows; ++k) {
    const float own = step_of(k, step), inverse = k < channels ? 1 / own : 0;
    float sum = 0;
    for (const float value : probes_.row(k)) {
      // NOLINTNEXTLINE(bugprone-incorrect-roundings): the value is not negative, and this form vectorises.
      const float error = std::abs(value) - own * static_cast<float>(static_cast<int>(std::abs(value) * inverse + 0.5F));
      sum += error * error;
    }
    squares += static_cast<double>(sum);
  }
  return std::sqrt(squares / static_cast<double>(probes_.columns));
}

double Transform::step_for(double error) const {
  // Above twice the peak every value is 0.
  double high = 2 * static_cast<double>(std::ranges::max(peaks_)), low = high / 8192;
  for (int i = 0; i < 10; ++i) {
    const double middle = std::sqrt(low * high);
    (error_at(middle) <= error ? low : high) = middle;
  }
  return low;
}

Coder Transform::coder(double step) const {
  std::vector<std::size_t> kept(channels_at(step));
  std::iota(kept.begin(), kept.end(), std::size_t{0});
  Coder coder{grid_, mean_, select_rows(analysis_, kept), select_rows(synthesis_, kept)};
  for (const std::size_t k : kept) {
    scale_values(coder.encoder.row(k), 1 / static_cast<double>(step_of(k, step)));
    scale_values(coder.decoder.row(k), static_cast<double>(step_of(k, step)));
  }
  return coder;
}

}  // namespace tideline::compression
