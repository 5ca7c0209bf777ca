#include "models/compress/algebra/moments.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <numeric>

#include <fmt/format.h>

#include "core/base/check.h"
#include "core/base/text.h"
#include "models/compress/algebra/patches.h"
#include "models/compress/observe.h"

namespace tideline::compression {
namespace {

// The cost of a covariance is positions x channels^2.
constexpr std::size_t kPositionsPerChannel = 8, kPositionsMin = 8192;
constexpr std::size_t kPositionsPerProduct = 1024;

class MomentSum {
 public:
  explicit MomentSum(const ChannelView& view)
      : view_(view), sums_(view.channels), squares_(view.channels), pending_{0, view.channels} {}

  std::size_t wanted() const { return std::max(kPositionsMin, kPositionsPerChannel * view_.channels); }

  void add(const Tensor& tensor, std::size_t count, std::uint64_t seed) {
    const std::span<const float> values = floats_of(tensor);
    if (values.empty()) return;
    const auto& shape = tensor.spec.shape;
    const std::size_t run =
        view_.run != 0 ? view_.run : std::reduce(shape.begin() + 2, shape.end(), std::int64_t{1}, std::multiplies<>());
    TIDELINE_CHECK(values.size() % (run * view_.channels) == 0);
    for (const std::size_t position : draw_positions(static_cast<std::int64_t>(values.size() / view_.channels), count, seed)) {
      const std::size_t first = position / run * view_.channels * run + position % run;
      for (std::size_t c = 0; c < view_.channels; ++c) pending_.values.push_back(values[first + c * run]);
      if (++pending_.rows == kPositionsPerProduct) flush();
    }
  }

  Moments finish() {
    flush();
    const auto count = static_cast<double>(std::max<std::size_t>(positions_, 1));
    origin_.resize(view_.channels);
    Moments moments{.positions = positions_, .covariance = std::move(gram_)};
    if (view_.needs_products && positions_ == 0) moments.covariance = Matrix::zeros(view_.channels, view_.channels);
    for (std::size_t c = 0; c < view_.channels; ++c) {
      sums_[c] /= count;
      moments.mean.push_back(origin_[c] + sums_[c]);
      moments.variance.push_back(std::max(squares_[c] / count - sums_[c] * sums_[c], 0.0));
    }
    for (std::size_t a = 0; a < moments.covariance.rows; ++a)
      for (std::size_t b = 0; b < view_.channels; ++b)
        moments.covariance(a, b) = static_cast<float>(moments.covariance(a, b) / count - sums_[a] * sums_[b]);
    return moments;
  }

 private:
  // Sums are taken around the mean of the first positions, so that a large mean does not cancel the variance in floats.
  void flush() {
    if (pending_.rows == 0) return;
    if (origin_.empty()) {
      origin_.resize(view_.channels);
      for (std::size_t i = 0; i < pending_.values.size(); ++i)
        origin_[i % view_.channels] += pending_.values[i] / static_cast<float>(pending_.rows);
    }
    for (std::size_t row = 0; row < pending_.rows; ++row)
      for (std::size_t c = 0; c < view_.channels; ++c) {
        const double value = pending_(row, c) -= origin_[c];
        sums_[c] += value;
        squares_[c] += value * value;
      }
    if (view_.needs_products) add_gram(gram_, pending_);
    positions_ += pending_.rows;
    pending_ = {0, view_.channels};
  }

  const ChannelView& view_;
  std::vector<float> origin_;
  std::vector<double> sums_, squares_;
  Matrix gram_, pending_;
  std::size_t positions_ = 0;
};

}  // namespace

ChannelView output_channels(const Layer& layer) {
  return {layer.output, static_cast<std::size_t>(layer.outputs()), layer.kind == Layer::Kind::kConv ? 0U : 1U};
}

Matrix Moments::second_moments() const {
  Matrix result = covariance;
  for (std::size_t a = 0; a < result.rows; ++a)
    for (std::size_t b = 0; b < result.columns; ++b) result(a, b) += static_cast<float>(mean[a] * mean[b]);
  return result;
}

std::vector<float> Moments::scales() const {
  std::vector<double> sorted = variance;
  std::ranges::sort(sorted);
  const double floor = std::max(0.1 * sorted[sorted.size() / 2], 1e-6 * sorted.back());
  std::vector<float> factors;
  for (const double value : variance)
    factors.push_back(floor > 1e-30 ? static_cast<float>(1 / std::sqrt(std::max(value, floor))) : 1);
  return factors;
}

double Moments::scarcity() const {
  return positions <= mean.size() ? 1 : std::pow(static_cast<double>(mean.size()) / static_cast<double>(positions), 2);
}

Result<std::vector<Moments>> collect_moments(const Task& task, std::span<const ChannelView> views) {
  std::vector<Moments> all;
  if (views.empty()) return all;
  std::vector<std::string> tensors;
  std::vector<MomentSum> sums;
  std::size_t most = 0;
  for (const ChannelView& view : views) {
    tensors.push_back(view.tensor);
    most = std::max(most, sums.emplace_back(view).wanted());
  }
  const std::vector<const Sample*> samples = spread(task.samples, most);
  TIDELINE_CHECK_OK(observe_each(*task.loaded.engine, task.model, tensors, samples, task.control,
                                 [&](std::size_t sample, std::size_t i, const Tensor& tensor) {
                                   const std::size_t count = (sums[i].wanted() + samples.size() - 1) / samples.size();
                                   sums[i].add(tensor, count, task.seed * samples.size() + sample);
                                 }));
  for (std::size_t i = 0; i < sums.size(); ++i) {
    TIDELINE_CHECK_OK(task.control.check());
    all.push_back(sums[i].finish());
    if (!std::isfinite(std::reduce(all.back().variance.begin(), all.back().variance.end())))
      return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' is not finite on the samples", printable(tensors[i]))};
  }
  return all;
}

}  // namespace tideline::compression
