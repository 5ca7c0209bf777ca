#include "research/compress/sparse/channel_order.h"

#include <algorithm>
#include <cmath>
#include <limits>

namespace tideline::compression {
namespace {

// A reader during the removal. Within a step only the diagonal of H is updated, which is enough to keep one of two equal
// channels; the whole matrices follow at its end, by two products.
class Elimination {
 public:
  static Result<Elimination> start(const ChannelReader& reader) {
    const std::size_t channels = reader.weights.rows;
    Matrix identity = Matrix::zeros(channels, channels);
    for (std::size_t c = 0; c < channels; ++c) identity(c, c) = 1;
    Elimination made;
    TIDELINE_TRY(made.inverse_, solve_ridge(reader.second_moments, identity, reader.ridge));
    made.weights_ = reader.weights;
    for (std::size_t c = 0; c < channels; ++c)
      for (std::size_t i = 0; i < reader.scales.size(); ++i) made.weights_(c, i) *= reader.scales[i];
    made.begin_step();
    return made;
  }

  // An input that is always zero has no inverse, and costs nothing.
  double error(std::size_t c) const { return diagonal_[c] > 0 ? norms_[c] / diagonal_[c] : 0; }

  // One step of a Cholesky factorisation of H.
  void remove(std::size_t c) {
    if (!(diagonal_[c] > 0)) return;
    std::vector<float> factor(inverse_.row(c).begin(), inverse_.row(c).end());
    std::vector<float> moved(weights_.row(c).begin(), weights_.row(c).end());
    for (std::size_t earlier = 0; earlier < factors_.rows; ++earlier) {
      const float share = factors_(earlier, c);
      for (std::size_t i = 0; i < factor.size(); ++i) factor[i] -= share * factors_(earlier, i);
      for (std::size_t i = 0; i < moved.size(); ++i) moved[i] -= share * moved_(earlier, i);
    }
    const auto scale = static_cast<float>(1 / std::sqrt(diagonal_[c]));
    for (std::size_t i = 0; i < factor.size(); ++i) {
      factors_.values.push_back(factor[i] * scale);
      // Rounding must not make a channel look free.
      diagonal_[i] = std::max(diagonal_[i] - std::pow(factors_.values.back(), 2), 1e-6 * diagonal_[i]);
    }
    for (const float value : moved) moved_.values.push_back(value * scale);
    moved_.rows = ++factors_.rows;
  }

  void end_step(std::span<const std::size_t> left) {
    const Matrix factors = select_columns(factors_, left);
    inverse_ = select_columns(select_rows(inverse_, left), left);
    weights_ = select_rows(weights_, left);
    subtract(inverse_, multiply_atb(factors, factors));
    subtract(weights_, multiply_atb(factors, moved_));
    begin_step();
  }

 private:
  static void subtract(Matrix& from, const Matrix& amount) {
    for (std::size_t i = 0; i < from.values.size(); ++i) from.values[i] -= amount.values[i];
  }

  void begin_step() {
    factors_ = {0, inverse_.columns};
    moved_ = {0, weights_.columns};
    diagonal_.assign(weights_.rows, 0);
    norms_.assign(weights_.rows, 0);
    for (std::size_t c = 0; c < weights_.rows; ++c) {
      diagonal_[c] = inverse_(c, c);
      for (const double weight : weights_.row(c)) norms_[c] += weight * weight;
    }
  }

  Matrix inverse_, weights_;
  Matrix factors_, moved_;  // one row for each channel removed in this step
  std::vector<double> diagonal_, norms_;
};

}  // namespace

std::vector<std::size_t> all_but(std::span<const std::size_t> some, std::size_t count) {
  std::vector<bool> is_taken(count);
  for (const std::size_t i : some) is_taken[i] = true;
  std::vector<std::size_t> rest;
  for (std::size_t i = 0; i < count; ++i)
    if (!is_taken[i]) rest.push_back(i);
  return rest;
}

Result<std::vector<RemovalStep>> removal_steps(std::span<const ChannelReader> readers, std::size_t block, std::size_t fewest,
                                               const Control& control) {
  std::vector<Elimination> states;
  for (const ChannelReader& reader : readers) {
    TIDELINE_CHECK_OK(control.check());
    TIDELINE_TRY(Elimination state, Elimination::start(reader));
    states.push_back(std::move(state));
  }
  std::vector<std::size_t> channels = all_but({}, readers.front().weights.rows);
  std::vector<RemovalStep> steps;
  while (channels.size() > fewest) {
    TIDELINE_CHECK_OK(control.check());
    RemovalStep& step = steps.emplace_back();
    std::vector<std::size_t> left = all_but({}, channels.size());
    do {
      std::vector<double> errors(left.size());
      for (const Elimination& state : states)
        for (std::size_t i = 0; i < left.size(); ++i) errors[i] += state.error(left[i]);
      const auto cheapest = std::ranges::min_element(errors) - errors.begin();
      for (Elimination& state : states) state.remove(left[cheapest]);
      step.error += errors[cheapest];
      step.channels.push_back(channels[left[cheapest]]);
      left.erase(left.begin() + cheapest);
    } while (left.size() % block != 0);
    for (Elimination& state : states) state.end_step(left);
    for (std::size_t& i : left) i = channels[i];
    channels = std::move(left);
  }
  return steps;
}

Result<Matrix> repaired_weights(const ChannelReader& reader, std::span<const std::size_t> kept) {
  const std::vector<std::size_t> removed = all_but(kept, reader.weights.rows);
  const Matrix rows = select_rows(reader.second_moments, kept);
  TIDELINE_TRY(const Matrix estimate, solve_ridge(select_columns(rows, kept), select_columns(rows, removed), reader.ridge));
  Matrix weights = select_rows(reader.weights, kept);
  const Matrix change = multiply(estimate, select_rows(reader.weights, removed));
  for (std::size_t i = 0; i < weights.values.size(); ++i) weights.values[i] += change.values[i];
  return weights;
}

}  // namespace tideline::compression
