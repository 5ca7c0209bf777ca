#include "runtime/tracking/box_motion.h"

#include <algorithm>
#include <cmath>

namespace tideline::tracking {
namespace {

// Standard deviations, in sizes of the box. A detector's error:
constexpr double kDetectorNoise = 0.05;
// For each axis, the speed of a new object, per second. A person walks at 0.8, and a car in town drives at 3.
constexpr std::array<double, 4> kFirstSpeed{1.5, 0.75, 0.2, 0.2};
// For each axis, the change of speed within a second.
constexpr std::array<double, 4> kSpeedChange{0.25, 0.15, 0.1, 0.1};
// Of a fast object, as shares of its speed: the change within a second, mostly by perspective, and the error of one step, mostly
// from the times of the frames.
constexpr double kFastSpeedChange = 0.5, kFastStepError = 0.15;

std::array<double, 4> axes_of(const Rect& box) { return {box.x, box.y, box.width, box.height}; }

double squared(double value) { return value * value; }

}  // namespace

double overlap(const Rect& a, const Rect& b) {
  const double width = std::min({a.width, b.width, (a.width + b.width) / 2 - std::abs(a.x - b.x)});
  const double height = std::min({a.height, b.height, (a.height + b.height) / 2 - std::abs(a.y - b.y)});
  if (width <= 0 || height <= 0) return 0;
  return width * height / (a.width * a.height + b.width * b.height - width * height);
}

BoxMotion::BoxMotion(const Rect& first) : size_(std::max(first.width, first.height)) {
  const std::array<double, 4> values = axes_of(first);
  for (std::size_t i = 0; i < axes_.size(); ++i)
    axes_[i] = {
        .value = values[i], .value_variance = squared(kDetectorNoise * size_), .speed_variance = squared(kFirstSpeed[i] * size_)};
}

BoxMotion::BoxMotion(const Rect& earlier, const Rect& last, double seconds) : BoxMotion(last) {
  axes_[0].speed = (last.x - earlier.x) / seconds;
  axes_[1].speed = (last.y - earlier.y) / seconds;
  is_fast_ = true;
}

void BoxMotion::predict(double seconds) {
  for (std::size_t i = 0; i < axes_.size(); ++i) {
    Axis& axis = axes_[i];
    const double fast_speed = is_fast_ && i < 2 ? axis.speed : 0;
    const double noise = (squared(kSpeedChange[i] * size_) + squared(kFastSpeedChange * fast_speed)) * seconds;
    axis.value_variance += squared(kFastStepError * fast_speed * seconds);
    // A box that shrinks while it is hidden must not vanish.
    if (i >= 2 && axis.value + axis.speed * seconds < axis.value / 2) axis.speed = 0;
    axis.value += axis.speed * seconds;
    axis.value_variance += seconds * (2 * axis.covariance + seconds * (axis.speed_variance + noise / 3));
    axis.covariance += seconds * (axis.speed_variance + noise / 2);
    axis.speed_variance += noise;
  }
}

void BoxMotion::correct(const Rect& seen) {
  size_ = std::max(seen.width, seen.height);
  const std::array<double, 4> values = axes_of(seen);
  for (std::size_t i = 0; i < axes_.size(); ++i) {
    Axis& axis = axes_[i];
    const double total = axis.value_variance + squared(kDetectorNoise * size_);
    const double value_gain = axis.value_variance / total, speed_gain = axis.covariance / total;
    const double error = values[i] - axis.value;
    axis.value += value_gain * error;
    axis.speed += speed_gain * error;
    axis.speed_variance -= speed_gain * axis.covariance;
    axis.covariance *= 1 - value_gain;
    axis.value_variance *= 1 - value_gain;
  }
}

Rect BoxMotion::estimate(double seconds) const {
  return {axes_[0].value + axes_[0].speed * seconds, axes_[1].value + axes_[1].speed * seconds, axes_[2].value, axes_[3].value};
}

double BoxMotion::surprise(const Rect& seen) const {
  const double noise = squared(kDetectorNoise * size_);
  return squared(seen.x - axes_[0].value) / (axes_[0].value_variance + noise) +
         squared(seen.y - axes_[1].value) / (axes_[1].value_variance + noise);
}

}  // namespace tideline::tracking
