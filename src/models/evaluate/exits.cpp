#include "models/evaluate/exits.h"

#include <algorithm>
#include <cmath>

namespace tideline::train {

Share share_of(std::size_t part, std::size_t all) {
  if (all == 0) return {};
  constexpr double kZ = 1.959963984540054;  // of a normal distribution, 95 % lie within so many deviations
  const auto n = static_cast<double>(all);
  const double p = static_cast<double>(part) / n, z2 = kZ * kZ / n;
  const double middle = (p + z2 / 2) / (1 + z2), half = kZ * std::sqrt(p * (1 - p) / n + z2 / n / 4) / (1 + z2);
  return {.value = p, .low = std::max(0.0, middle - half), .high = std::min(1.0, middle + half)};
}

Leaving leave(std::span<const ExitAnswers> outputs, std::span<const std::int32_t> labels, std::span<const ExitRule> rules) {
  std::vector<std::size_t> left(outputs.size(), 0), right(outputs.size(), 0);
  for (std::size_t sample = 0; sample < labels.size(); ++sample) {
    for (std::size_t at = 0; at < outputs.size(); ++at) {
      const std::size_t classes = outputs[at].classes;
      const std::vector<double> answer = probabilities_of(std::span(outputs[at].logits).subspan(sample * classes, classes));
      if (at < rules.size() && !may_leave(rules[at], answer)) continue;
      ++left[at];
      if (best_class(answer) == static_cast<std::size_t>(labels[sample])) ++right[at];
      break;
    }
  }
  Leaving leaving;
  std::size_t correct = 0;
  for (std::size_t at = 0; at < outputs.size(); ++at) {
    correct += right[at];
    leaving.left.push_back(share_of(left[at], labels.size()));
    leaving.accuracies.push_back(share_of(right[at], left[at]));
  }
  leaving.accuracy = share_of(correct, labels.size());
  return leaving;
}

}  // namespace tideline::train
