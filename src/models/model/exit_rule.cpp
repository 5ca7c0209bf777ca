#include "models/model/exit_rule.h"

#include <algorithm>
#include <cmath>
#include <limits>

namespace tideline {
namespace {

constexpr double kNoNumber = std::numeric_limits<double>::quiet_NaN();

bool has_no_number(std::span<const double> values) {
  return std::any_of(values.begin(), values.end(), [](double value) { return std::isnan(value); });
}

}  // namespace

std::string_view to_string(ExitMeasure measure) {
  switch (measure) {
    case ExitMeasure::kEntropy: return "entropy";
    case ExitMeasure::kMargin: return "margin";
    case ExitMeasure::kProbability: return "probability";
  }
  return "unknown";
}

std::vector<double> probabilities_of(std::span<const float> logits) {
  std::vector<double> values(logits.begin(), logits.end());
  if (values.empty()) return values;
  const double largest = *std::max_element(values.begin(), values.end());
  double sum = 0;
  for (double& value : values) sum += value = std::exp(value - largest);
  for (double& value : values) value /= sum;
  return values;
}

double normalised_entropy(std::span<const double> probabilities) {
  if (has_no_number(probabilities)) return kNoNumber;
  if (probabilities.size() < 2) return 0;
  double sum = 0;
  for (const double p : probabilities)
    if (p > 0) sum -= p * std::log(p);
  // Rounding may lead a little beyond the ends.
  return std::clamp(sum / std::log(static_cast<double>(probabilities.size())), 0.0, 1.0);
}

double top_margin(std::span<const double> probabilities) {
  if (has_no_number(probabilities)) return kNoNumber;
  // Logits can be negative.
  double first = probabilities.size() < 2 ? 0 : std::numeric_limits<double>::lowest();
  double second = first;
  for (const double p : probabilities) {
    second = std::max(second, std::min(first, p));
    first = std::max(first, p);
  }
  return first - second;
}

double largest_probability(std::span<const double> probabilities) {
  if (has_no_number(probabilities)) return kNoNumber;
  return probabilities.empty() ? 0 : *std::max_element(probabilities.begin(), probabilities.end());
}

double measure_of(ExitMeasure measure, std::span<const double> probabilities) {
  switch (measure) {
    case ExitMeasure::kEntropy: return normalised_entropy(probabilities);
    case ExitMeasure::kMargin: return top_margin(probabilities);
    case ExitMeasure::kProbability: return largest_probability(probabilities);
  }
  return kNoNumber;
}

std::size_t best_class(std::span<const double> probabilities) {
  return static_cast<std::size_t>(std::max_element(probabilities.begin(), probabilities.end()) - probabilities.begin());
}

bool is_sure(ExitMeasure measure, double measured, double threshold) {
  return measure == ExitMeasure::kEntropy ? measured <= threshold : measured >= threshold;
}

bool may_leave(const ExitRule& rule, std::span<const double> probabilities) {
  if (probabilities.empty()) return false;
  double threshold = rule.threshold;
  if (!rule.classes.empty()) {
    const std::size_t best = best_class(probabilities);
    for (const ExitRule::OfClass& one : rule.classes)
      if (one.index == best) threshold = one.threshold;
  }
  return is_sure(rule.measure, measure_of(rule.measure, probabilities), threshold);
}

}  // namespace tideline
