#include "net/health/change_points.h"

#include <algorithm>
#include <cmath>
#include <numbers>

#include "core/base/log_gamma.h"

namespace tideline {
namespace {

// Longer states differ by nothing; the least probable length makes room.
constexpr std::size_t kLengthsMax = 200;

}  // namespace

// The density of the next value: Student's with 2 x shape degrees of freedom.
double ChangePoints::Run::density(double value) const {
  const double freedom = 2 * shape;
  const double scale = rate * (weight + 1) / (shape * weight);
  const double distance = (value - mean) * (value - mean) / scale;
  return std::exp(log_gamma((freedom + 1) / 2) - log_gamma(freedom / 2) - std::log(freedom * std::numbers::pi * scale) / 2 -
                  (freedom + 1) / 2 * std::log1p(distance / freedom));
}

void ChangePoints::Run::take(double value) {
  rate += weight * (value - mean) * (value - mean) / (2 * (weight + 1));
  mean = (weight * mean + value) / (weight + 1);
  weight += 1;
  shape += 0.5;
  ++length;
}

ChangePoints::ChangePoints(const ChangePointPrior& prior)
    : fresh_{.mean = prior.mean, .weight = prior.weight, .rate = prior.deviation * prior.deviation},
      change_(prior.change),
      runs_{fresh_} {}

void ChangePoints::add(double value) {
  double sum = 0;
  for (Run& run : runs_) {
    run.probability *= run.density(value);
    sum += run.probability;
    run.take(value);
  }
  // A value so far from everything that nothing is left of any density begins a state.
  if (!(sum > 0)) {
    runs_ = {fresh_};
    runs_[0].take(value);
    sum = 1;
  }
  for (Run& run : runs_) run.probability *= (1 - change_) / sum;
  runs_.insert(runs_.begin(), fresh_);
  runs_[0].probability = change_;
  if (runs_.size() <= kLengthsMax) return;
  const auto least = std::min_element(runs_.begin() + 1, runs_.end(),
                                      [](const Run& left, const Run& right) { return left.probability < right.probability; });
  const double rest = 1 - least->probability;
  runs_.erase(least);
  for (Run& run : runs_) run.probability /= rest;
}

// That the next value is of another state says nothing of the latest.
const ChangePoints::Run& ChangePoints::likeliest() const {
  if (runs_.size() == 1) return runs_[0];
  return *std::max_element(runs_.begin() + 1, runs_.end(),
                           [](const Run& left, const Run& right) { return left.probability < right.probability; });
}

double ChangePoints::level() const { return likeliest().mean; }

std::size_t ChangePoints::length() const { return likeliest().length; }

std::vector<double> ChangePoints::lengths() const {
  std::vector<double> all(runs_.back().length + 1);
  for (const Run& run : runs_) all[run.length] = run.probability;
  return all;
}

}  // namespace tideline
