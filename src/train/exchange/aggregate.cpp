#include "train/exchange/aggregate.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <limits>
#include <numeric>

#include <fmt/format.h>

namespace tideline::train {
namespace {

std::vector<float> weighted_mean(std::span<const Contribution> contributions) {
  double total = 0;
  for (const Contribution& each : contributions) total += each.weight;
  std::vector<float> mean(contributions.front().update.size());
  // In pieces whose sums stay in the nearest cache.
  std::array<double, 1024> sums;
  for (std::size_t first = 0; first < mean.size(); first += sums.size()) {
    const std::size_t count = std::min(sums.size(), mean.size() - first);
    sums.fill(0);
    for (const Contribution& each : contributions) {
      const double share = each.weight / total;
      const float* const update = each.update.data() + first;
      for (std::size_t i = 0; i < count; ++i) sums[i] += share * static_cast<double>(update[i]);
    }
    for (std::size_t i = 0; i < count; ++i) mean[first + i] = static_cast<float>(sums[i]);
  }
  return mean;
}

// The mean of what is left of every coordinate when `drop` at each end are gone.
std::vector<float> middle_mean(std::span<const Contribution> contributions, std::size_t drop) {
  std::vector<float> result(contributions.front().update.size());
  std::vector<float> column(contributions.size());
  for (std::size_t i = 0; i < result.size(); ++i) {
    for (std::size_t k = 0; k < contributions.size(); ++k) column[k] = contributions[k].update[i];
    std::sort(column.begin(), column.end());
    double sum = 0;
    for (std::size_t k = drop; k < column.size() - drop; ++k) sum += static_cast<double>(column[k]);
    result[i] = static_cast<float>(sum / static_cast<double>(column.size() - 2 * drop));
  }
  return result;
}

double squared_distance(std::span<const float> a, std::span<const float> b) {
  double sum = 0;
  for (std::size_t i = 0; i < a.size(); ++i) {
    const double difference = static_cast<double>(a[i]) - static_cast<double>(b[i]);
    sum += difference * difference;
  }
  return sum;
}

std::size_t krum(std::span<const Contribution> contributions, std::size_t hostile) {
  const std::size_t n = contributions.size(), near = n - hostile - 2;
  std::vector<std::vector<double>> distances(n, std::vector<double>(n, 0));
  for (std::size_t a = 0; a < n; ++a)
    for (std::size_t b = a + 1; b < n; ++b)
      distances[a][b] = distances[b][a] = squared_distance(contributions[a].update, contributions[b].update);
  std::size_t best = 0;
  double best_score = std::numeric_limits<double>::infinity();
  for (std::size_t a = 0; a < n; ++a) {
    std::vector<double> others = distances[a];
    others.erase(others.begin() + static_cast<std::ptrdiff_t>(a));
    std::sort(others.begin(), others.end());
    double score = 0;
    for (std::size_t k = 0; k < near; ++k) score += others[k];
    if (score < best_score) best_score = score, best = a;
  }
  return best;
}

}  // namespace

void shorten(std::span<float> update, double part) {
  for (float& number : update) number = static_cast<float>(static_cast<double>(number) * part);
}

double update_norm(std::span<const float> update) {
  // Eight sums side by side, which a processor adds at once. No sum of finite floats' squares is beyond a double.
  constexpr std::size_t kSums = 8;
  std::array<double, kSums> sums{};
  const auto square = [&](std::size_t i) { return static_cast<double>(update[i]) * static_cast<double>(update[i]); };
  std::size_t i = 0;
  for (; i + kSums <= update.size(); i += kSums)
    for (std::size_t k = 0; k < kSums; ++k) sums[k] += square(i + k);
  for (; i < update.size(); ++i) sums[0] += square(i);
  const double norm = std::sqrt(std::accumulate(sums.begin(), sums.end(), 0.0));
  return std::isfinite(norm) ? norm : std::numeric_limits<double>::infinity();
}

Result<std::vector<float>> aggregate(const AggregationSettings& settings, std::span<const Contribution> contributions) {
  const std::size_t n = contributions.size(), hostile = settings.hostile;
  const auto too_few = [&](std::size_t least) {
    return Error{ErrorCode::kInfeasible, fmt::format("{} of {} updates: {} needs at least {}", to_string(settings.rule), n,
                                                     to_string(settings.rule), least)};
  };
  switch (settings.rule) {
    case Aggregation::kMean: return weighted_mean(contributions);
    case Aggregation::kMedian: return middle_mean(contributions, (n - 1) / 2);
    case Aggregation::kTrimmedMean:
      if (n <= 2 * hostile) return too_few(2 * hostile + 1);
      return middle_mean(contributions, hostile);
    case Aggregation::kKrum:
      if (n < hostile + 3) return too_few(hostile + 3);
      return contributions[krum(contributions, hostile)].update;
  }
  return Error{ErrorCode::kInternal, "an unknown aggregation"};
}

}  // namespace tideline::train
