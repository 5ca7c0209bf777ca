#include "train/anomaly/statistics.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <limits>
#include <numeric>
#include <utility>

namespace tideline::train {
namespace {

// These two keep the time linear in the length of the recording.
constexpr std::size_t kSampleMax = 20'000, kBlocksMax = 1024;

std::size_t stride_for(std::size_t count, std::size_t most) { return (count + most - 1) / most; }

Column sorted_sample(const Column& values) {
  Column sample;
  for (std::size_t at = 0; at < values.size(); at += stride_for(values.size(), kSampleMax)) sample.push_back(values[at]);
  std::ranges::sort(sample);
  return sample;
}

template <typename Number>
double sum_of_products(std::span<const Number> a, std::span<const Number> b) {
  return std::transform_reduce(a.begin(), a.end(), b.begin(), 0.0, std::plus(), [](double x, double y) { return x * y; });
}

Column centred_by_sensor(Column values, Stretches stretches) {
  for (auto first = stretches.begin(); first != stretches.end();) {
    const auto next = std::find_if(first, stretches.end(), [&](const Stretch& each) { return each.sensor != first->sensor; });
    const auto own = std::span(values).subspan(first->begin, std::prev(next)->end - first->begin);
    const auto mean = static_cast<float>(std::reduce(own.begin(), own.end(), 0.0, [](double x, double y) { return x + y; }) /
                                         static_cast<double>(own.size()));
    for (float& value : own) value -= mean;
    first = next;
  }
  return values;
}

}  // namespace

Moments moments_of(std::span<const float> values) {
  // Sums of differences from the first value keep their digits where the spread is small beside the mean.
  const double origin = values.front(), count = static_cast<double>(values.size());
  double sum = 0, squares = 0;
  float min = values.front(), max = min;
  for (const float value : values) {
    sum += value - origin;
    squares += (value - origin) * (value - origin);
    min = std::min(min, value);
    max = std::max(max, value);
  }
  return {origin + sum / count, std::sqrt(std::max(0.0, squares - sum * sum / count) / count), min, max};
}

Column changes_of(const Column& values, Stretches stretches, float cap) {
  Column changes(values.size());
  for (const Stretch& stretch : stretches)
    for (std::size_t at = stretch.begin + 1; at < stretch.end; ++at)
      changes[at] = std::min(cap, std::abs(values[at] - values[at - 1]));
  return changes;
}

Noise noise_of(const Column& values, Stretches stretches) {
  constexpr float kCapFactor = 3;  // of the 90th percentile
  Column changes = changes_of(values, stretches, std::numeric_limits<float>::max());
  std::erase(changes, 0.0F);
  if (changes.empty()) return {};
  const Column sample = sorted_sample(changes);
  Noise noise{.step = changes.front(), .cap = kCapFactor * sample[sample.size() * 9 / 10]};
  double sum = 0;
  for (const float change : changes) {
    noise.step = std::min(noise.step, change);
    sum += std::min(noise.cap, change);
  }
  noise.mean = sum / static_cast<double>(values.size() - stretches.size());
  return noise;
}

Coverage coverage_of(const Column& values, Stretches stretches) {
  constexpr double kRepeatCorrelation = 0.8;
  const Column centred = centred_by_sensor(values, stretches);
  const double variance = sum_of_products<float>(centred, centred) / static_cast<double>(values.size());
  const std::size_t size = stride_for(values.size(), kBlocksMax), count = values.size() / size;
  std::vector<double> blocks;
  for (std::size_t i = 0; i < count; ++i) {
    const auto block = std::span(centred).subspan(i * size, size);
    blocks.push_back(std::accumulate(block.begin(), block.end(), 0.0) / static_cast<double>(size));
  }
  const auto product = [&](std::size_t lag) {
    return sum_of_products<double>(std::span(blocks).subspan(lag), std::span(blocks).first(count - lag));
  };
  Coverage coverage{.samples = static_cast<double>(values.size()), .std = std::sqrt(variance)};
  const double energy = product(0), length = static_cast<double>(count);
  if (energy <= 0) return coverage;
  // The autocorrelation, summed up to its first zero, is the number of readings that make one independent sample.
  double sum = energy;
  std::size_t lag = 1;
  for (; lag < count && product(lag) > 0; ++lag) sum += 2 * product(lag);
  coverage.samples = length * length * variance / sum;
  for (; lag < count * 6 / 10 && !coverage.repeats; ++lag)
    coverage.repeats = product(lag) * length / static_cast<double>(count - lag) > kRepeatCorrelation * energy;
  return coverage;
}

std::optional<Modes> modes_of(const Column& values, Stretches stretches, const Noise& noise) {
  // Of the variance. Two levels explain 0.64 of a normal distribution, and 0.81 of a sine wave.
  constexpr double kExplainedMin = 0.9;
  // Two steps of a coarse sensor are no modes.
  constexpr double kDistanceInChanges = 10;
  // Otsu's method: the split with the largest variance between its two sides.
  const Column sample = sorted_sample(values);
  const Moments all = moments_of(sample);
  const auto count = static_cast<double>(sample.size());
  Modes modes;
  double best = 0, sum = 0;
  for (std::size_t i = 1; i < sample.size(); ++i) {
    sum += sample[i - 1];
    const double below = static_cast<double>(i), above = count - below;
    const Modes split{sum / below, (all.mean * count - sum) / above};
    const double between = below * above * (split.high - split.low) * (split.high - split.low) / (count * count);
    if (between <= best) continue;
    best = between;
    modes = split;
  }
  if (best <= kExplainedMin * all.std * all.std || modes.high - modes.low <= kDistanceInChanges * noise.mean) return std::nullopt;
  // One step in one sensor's readings may be a drift.
  const double middle = (modes.low + modes.high) / 2;
  std::size_t switches = 0;
  for (std::size_t at = 1; at < values.size(); ++at) switches += (values[at] > middle) != (values[at - 1] > middle) ? 1 : 0;
  return switches >= 2 || stretches.front().sensor != stretches.back().sensor ? std::optional(modes) : std::nullopt;
}

bool is_drift(const Column& values, Stretches stretches) {
  bool rises = false, falls = false;
  for (std::size_t i = 0; i < stretches.size(); ++i) {
    const bool continues = i > 0 && stretches[i - 1].sensor == stretches[i].sensor;
    for (std::size_t at = stretches[i].begin + (continues ? 0 : 1); at < stretches[i].end; ++at) {
      rises |= values[at] > values[at - 1];
      falls |= values[at] < values[at - 1];
      if (rises && falls) return false;
    }
  }
  return rises || falls;
}

std::vector<std::vector<double>> precision_of(std::span<const Column> columns, const std::vector<bool>& is_ignored) {
  // Keeps the matrix positive definite if fields are copies or sums of others, so the elimination needs no pivoting.
  constexpr double kRidge = 1e-4;
  const std::size_t size = columns.size();
  std::vector matrix(size, std::vector<double>(size));
  for (std::size_t i = 0; i < size; ++i) {
    for (std::size_t j = 0; j <= i; ++j)
      if (i == j || (!is_ignored[i] && !is_ignored[j]))
        matrix[i][j] = matrix[j][i] = sum_of_products<float>(columns[i], columns[j]) / static_cast<double>(columns[i].size());
    matrix[i][i] += kRidge;
  }
  // Gauss-Jordan elimination in place.
  for (std::size_t k = 0; k < size; ++k) {
    const double pivot = std::exchange(matrix[k][k], 1);
    for (double& element : matrix[k]) element /= pivot;
    for (std::size_t i = 0; i < size; ++i) {
      if (i == k) continue;
      const double factor = std::exchange(matrix[i][k], 0);
      for (std::size_t j = 0; j < size; ++j) matrix[i][j] -= factor * matrix[k][j];
    }
  }
  return matrix;
}

}  // namespace tideline::train
