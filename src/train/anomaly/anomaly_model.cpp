#include "train/anomaly/anomaly_model.h"

#include <algorithm>
#include <cmath>

namespace tideline::train {
namespace {

PredictionErrors errors_of(const std::vector<Column>& residuals) {
  double sum = 0, squares = 0;
  for (const Column& column : residuals)
    for (const double residual : column) {
      sum += std::abs(residual);
      squares += residual * residual;
    }
  const auto count = static_cast<double>(residuals.size() * residuals.front().size());
  return {sum / count, std::sqrt(squares / count)};
}

}  // namespace

void FieldColumns::append(std::span<const float> rows, std::size_t sensor, bool continues) {
  const std::size_t begin = columns.front().size(), count = rows.size() / columns.size();
  for (Column& column : columns) column.resize(begin + count);
  for (std::size_t row = 0; row < count; ++row)
    for (std::size_t field = 0; field < columns.size(); ++field) columns[field][begin + row] = rows[row * columns.size() + field];
  if (!continues) stretches.push_back({.begin = begin, .sensor = sensor});
  stretches.back().end = begin + count;
}

std::vector<Column> standardised(const AnomalyModel& model, std::vector<Column> columns) {
  for (std::size_t field = 0; field < columns.size(); ++field) {
    const float mean = model.mean[field], std = model.std[field];
    for (float& value : columns[field]) value = std::clamp((value - mean) / std, -kDeviationsMax, kDeviationsMax);
  }
  return columns;
}

Column source_of(const LevelCheck& check, const std::vector<Column>& columns) {
  Column signal = columns[check.field];
  for (std::size_t other = 0; other < check.weights.size(); ++other) {
    const float weight = other == check.field ? 0 : check.weights[other];
    std::ranges::transform(signal, columns[other], signal.begin(), [weight](float sum, float x) { return sum + weight * x; });
  }
  return signal;
}

Column signal_of(const LevelCheck& check, const std::vector<Column>& columns) {
  Column signal = source_of(check, columns);
  if (check.has_region())
    for (float& value : signal) value = value > check.from && value <= check.to ? value - check.mode : 0;
  return signal;
}

Column anomaly_scores(const AnomalyModel& model, const FieldColumns& readings) {
  const std::vector<Column> columns = standardised(model, readings.columns);
  const Stretches stretches = readings.stretches;
  Column scores(columns.front().size());
  const auto raise = [&](std::size_t at, double score) { scores[at] = std::max(scores[at], static_cast<float>(score)); };
  for (const LevelCheck& check : model.levels) {
    const Column signal = signal_of(check, columns);
    for_each_window_mean(signal, stretches, model.window, model.span(), [&](std::size_t at, double mean) {
      raise(at, std::max<double>(std::abs(check.accepted.excess(mean - check.centre)) / check.radius,
                                 std::abs(check.single_accepted.excess(signal[at] - check.centre)) / check.single_radius));
    });
  }
  for (const VariationCheck& check : model.variations) {
    const Column changes = changes_of(columns[check.field], stretches, check.cap);
    for_each_window_mean(changes, stretches, model.window, model.window - 1, [&](std::size_t at, double mean) {
      raise(at, std::max(mean / check.high, check.low > 0 ? check.low / std::max<double>(mean, check.low / kQuietScoreMax) : 0));
    });
  }
  for (const StuckCheck& check : model.stucks) {
    const Column& values = columns[check.field];
    for (std::size_t at = 1, equal = 1; at < values.size(); ++at) {
      equal = values[at] == values[at - 1] ? equal + 1 : 1;
      if (equal >= check.length && values[at] > check.from && values[at] < check.to) raise(at, kStuckScore);
    }
  }
  for (const Stretch& stretch : stretches)
    std::ranges::fill(std::span(scores).subspan(stretch.begin, std::min(stretch.end - stretch.begin, model.window - 1)),
                      std::nanf(""));
  return scores;
}

AnomalyEvaluation evaluate_anomaly_model(const AnomalyModel& model, const FieldColumns& readings) {
  Column scores = anomaly_scores(model, readings);
  std::erase_if(scores, [](float score) { return std::isnan(score); });
  const auto middle = scores.begin() + std::ssize(scores) / 2;
  std::ranges::nth_element(scores, middle);
  const std::vector<Column> columns = standardised(model, readings.columns);
  std::vector<Column> residuals = columns;
  for (const LevelCheck& check : model.levels)
    if (!check.weights.empty()) residuals[check.field] = signal_of(check, columns);
  const auto alerts = std::ranges::count_if(scores, [](float score) { return score > kAnomalyThreshold; });
  return {scores.size(),     static_cast<std::size_t>(alerts), *middle, std::ranges::max(scores), errors_of(residuals),
          errors_of(columns)};
}

}  // namespace tideline::train
