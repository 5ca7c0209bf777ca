// When a request may leave a model early: by how sure an exit's answer is. Pure; thread-safe.
//
//   const std::vector<double> p = probabilities_of(logits);           // an exit that answers with probabilities has them already
//   if (may_leave({.measure = ExitMeasure::kEntropy, .threshold = 0.5}, p)) answer(p);
//
// Measures of one answer p over n classes, each from 0 to 1:
//   entropy      -sum p_i log p_i / log n    0: one class has everything, 1: all classes are equal (BranchyNet, DDNN)
//   margin       the largest probability minus the second largest
//   probability  the largest probability
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

namespace tideline {

enum class ExitMeasure : std::uint8_t { kEntropy = 0, kMargin = 1, kProbability = 2 };
// "entropy", "margin", "probability": the keys of model.yaml.
std::string_view to_string(ExitMeasure measure);

struct ExitRule {
  ExitMeasure measure = ExitMeasure::kEntropy;
  double threshold = 0;  // 0 to 1: the most entropy, or the least margin or probability, with which a request leaves
  // Thresholds of single classes, instead of the one for all; the class is the one that the exit answers with. Each class once.
  struct OfClass {
    std::uint32_t index = 0;
    double threshold = 0;
    bool operator==(const OfClass&) const = default;
  };
  std::vector<OfClass> classes = {};
  bool operator==(const ExitRule&) const = default;
};

// Softmax.
std::vector<double> probabilities_of(std::span<const float> logits);

// Of one answer. 0 for an answer without classes, and not a number where a probability is none.
double normalised_entropy(std::span<const double> probabilities);
double top_margin(std::span<const double> probabilities);
double largest_probability(std::span<const double> probabilities);
double measure_of(ExitMeasure measure, std::span<const double> probabilities);
// The first of the largest.
std::size_t best_class(std::span<const double> probabilities);

// Whether an answer that measures so much is sure enough: an entropy of at most the threshold, anything else of at least that.
// What is not a number is not.
bool is_sure(ExitMeasure measure, double measured, double threshold);
// An answer without classes never leaves.
bool may_leave(const ExitRule& rule, std::span<const double> probabilities);

}  // namespace tideline
