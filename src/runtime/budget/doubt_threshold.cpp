#include "runtime/budget/doubt_threshold.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <vector>

#include "models/model/exit_rule.h"

namespace tideline::budget {
namespace {

// The part of the budget that confident results are expected to lose. The rest covers the error of that expectation.
constexpr double kAimedShare = 0.85;
// By which a result without any risk lowers the threshold, in units of the noise.
constexpr double kLevelStep = 0.02;
// Close results are passed on also while the budget could afford them: they are the first to show that the inputs have changed.
constexpr double kLevelMin = 1;
// Bounds the rise after one result, which is large under a small budget.
constexpr double kLevelRiseMax = 0.25;
// How many pairs, results and checks the three means remember.
constexpr double kNoisePairs = 32, kPassedResults = 300, kRecentChecks = 400;
// The expectation counts as much as so many observed disagreements.
constexpr double kTrustedDisagreements = 3;
// An error of so many times the noise suggests other inputs, and so does this rise of the level.
constexpr double kSurprisingError = 3, kSurprisingRise = 0.4;
// They count as if the noise remembered only so many pairs, where they raise it.
constexpr int kChecksAfterSurprise = 4;
// A first stage can be exact on all inputs of a fit, and one wild error must fade again.
constexpr double kNoiseMin = 1e-4, kErrorMax = 100;

// That the original model prefers another class. Errors are taken to have Laplace's distribution.
double chance_of_error(double margin, double noise) { return std::exp(-margin / noise) / 2; }

double squared_error(const MarginPair& pair) {
  const double error = std::fmin(std::abs(pair.quick - pair.exact), kErrorMax);
  return error * error;
}

std::span<const double> row_of(std::span<const double> logits, std::size_t classes, std::size_t row) {
  return logits.subspan(row * classes, classes);
}

std::size_t least_confident_row(std::span<const double> logits, std::size_t classes) {
  std::size_t least = 0;
  for (std::size_t row = 1; row < logits.size() / classes; ++row)
    if (const double margin = top_margin(row_of(logits, classes, row));
        std::isnan(margin) || margin < top_margin(row_of(logits, classes, least)))
      least = row;
  return least;
}

}  // namespace

double least_margin(std::span<const double> logits, std::size_t classes) {
  return top_margin(row_of(logits, classes, least_confident_row(logits, classes)));
}

MarginPair margin_pair(std::span<const double> quick, std::span<const double> exact, std::size_t classes) {
  const std::size_t row = least_confident_row(quick, classes);
  const std::span<const double> own = row_of(quick, classes, row), other = row_of(exact, classes, row);
  const std::size_t chosen = best_class(own), wanted = best_class(other);
  return {top_margin(own), chosen == wanted ? top_margin(other) : other[chosen] - other[wanted]};
}

Doubt resting_doubt(std::span<const MarginPair> pairs, double max_loss) {
  const auto count = static_cast<double>(pairs.size());
  double squares = 0;
  std::vector<double> margins;
  for (const MarginPair& pair : pairs) {
    squares += squared_error(pair);
    if (std::isfinite(pair.quick)) margins.push_back(pair.quick);
  }
  std::ranges::sort(margins, std::greater<>());
  Doubt doubt{.noise = std::max(kNoiseMin, std::sqrt(squares / count))};
  doubt.threshold = kLevelMin * doubt.noise;
  double errors = 0, confident = 0;
  for (const double margin : margins) {
    errors += chance_of_error(margin, doubt.noise);
    if (errors > kAimedShare * max_loss * (confident + 1))
      doubt.threshold = std::max(doubt.threshold, std::nextafter(margin, HUGE_VAL));
    if (margin < doubt.threshold) break;
    ++confident;
  }
  doubt.passed = 1 - confident / count;
  return doubt;
}

// NOLINTNEXTLINE(cert-msc32-c,cert-msc51-cpp,bugprone-random-generator-seed): the same results get the same checks
DoubtThreshold::DoubtThreshold(const Doubt& fitted, double max_loss, double passed_max)
    : aim_(kAimedShare * max_loss),
      passed_max_(passed_max),
      variance_(fitted.noise * fitted.noise),
      level_(std::max(kLevelMin, fitted.threshold / noise())),
      level_at_pair_(level_),
      passed_(fitted.passed) {}

double DoubtThreshold::noise() const { return std::max(kNoiseMin, std::sqrt(variance_)); }

bool DoubtThreshold::is_confident(double margin) {
  const bool is_sure = margin >= threshold();
  passed_ += ((is_sure ? 0 : 1) - passed_) / kPassedResults;
  if (!is_sure) return false;
  // The level rests where the expected loss is the aim. The checks correct the expectation.
  const double caution = std::max(1.0, (kTrustedDisagreements + found_) / (kTrustedDisagreements + expected_));
  const double risk = caution * chance_of_error(margin, noise()) / aim_;
  level_ = std::max(kLevelMin, level_ + std::min(kLevelRiseMax, kLevelStep * (risk - 1)));
  level_at_pair_ = std::min(level_at_pair_, level_);
  // The jitter keeps the checks out of step with a periodic input.
  if (random_credit_ < 1) random_credit_ += kCheckedShare * 2 * static_cast<double>(random_()) / std::minstd_rand::max();
  return true;
}

void DoubtThreshold::take_pair(const MarginPair& pair, bool was_confident) {
  if (was_confident) {
    const double kept = 1 - 1 / kRecentChecks;
    found_ = kept * found_ + (pair.exact >= 0 ? 0 : 1);
    expected_ = kept * expected_ + chance_of_error(pair.quick, noise());
  }
  const double squared = squared_error(pair);
  if (squared > kSurprisingError * kSurprisingError * noise() * noise()) extra_checks_ = kChecksAfterSurprise;
  variance_ += (squared - variance_) / (extra_checks_ > 0 && squared > variance_ ? kChecksAfterSurprise : kNoisePairs);
  level_at_pair_ = level_;
}

bool DoubtThreshold::takes_random_check() {
  if (random_credit_ < 1) return false;
  random_credit_ -= 1;
  return true;
}

bool DoubtThreshold::takes_extra_check() {
  if (extra_checks_ == 0) return level_ > level_at_pair_ + kSurprisingRise;
  --extra_checks_;
  return true;
}

}  // namespace tideline::budget
