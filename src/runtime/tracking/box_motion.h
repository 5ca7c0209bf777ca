// BoxMotion: a constant-velocity Kalman filter for a box, in continuous time, so that steps may have any length. Centre, width
// and height are independent, and all noise is proportional to the box's size. A value.
#pragma once

#include <array>

namespace tideline::tracking {

// In any unit that is the same for both axes.
struct Rect {
  double x = 0, y = 0;  // the centre
  double width = 0, height = 0;
};

// Intersection over union, 0 to 1.
double overlap(const Rect& a, const Rect& b);

class BoxMotion {
 public:
  // REQUIRES of all boxes: finite, with a width and a height above 0.
  explicit BoxMotion(const Rect& first);
  // For an object that is too fast for the speeds that a new filter expects. REQUIRES: seconds > 0.
  BoxMotion(const Rect& earlier, const Rect& last, double seconds);

  void predict(double seconds);
  void correct(const Rect& seen);
  // `seconds` from now; negative for an earlier frame.
  Rect estimate(double seconds = 0) const;
  // The squared Mahalanobis distance of that box's centre from the predicted one.
  double surprise(const Rect& seen) const;

 private:
  struct Axis {
    double value = 0, speed = 0;
    double value_variance = 0, covariance = 0, speed_variance = 0;
  };
  std::array<Axis, 4> axes_;  // as in Rect
  double size_;               // the longer side of the last box
  bool is_fast_ = false;      // its noise also grows with its speed
};

}  // namespace tideline::tracking
