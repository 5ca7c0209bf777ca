// ChangePoints: the level of a noisy series that stays where it is for a while and then jumps: Bayesian online change point
// detection (Adams and MacKay, 2007) for normal values whose mean and variance are unknown in each state. Not thread-safe.
//
// For each number of values that the current state may have, it keeps how probable that is and what those values say of the next
// one, a Student distribution. O(limit) for each value.
//
//   ChangePoints bandwidth;
//   for (const double value : {2.0, 2.1, 1.9, 0.3}) bandwidth.add(std::log(value));
//   use(std::exp(bandwidth.level()));   // 0.3: the link has changed
#pragma once

#include <cstddef>
#include <vector>

namespace tideline {

struct ChangePointPrior {
  double change = 0.02;  // how probable it is that the next value is of another state
  // Of a new state: a mean near `mean` with the weight of so many values, and this deviation within a state.
  double mean = 0;
  double weight = 0.01;
  double deviation = 0.2;
};

class ChangePoints {
 public:
  explicit ChangePoints(const ChangePointPrior& prior = {});
  void add(double value);
  // The mean of the state as its values have it; the prior's before the first.
  double level() const;
  // How many of the latest values most probably are of it.
  std::size_t length() const;
  // How probable it is that so many are, from 0 on; together 1.
  std::vector<double> lengths() const;

 private:
  // A normal-gamma distribution of mean and precision.
  struct Run {
    double probability = 1;
    std::size_t length = 0;
    double mean = 0;
    double weight = 0;
    double shape = 1;
    double rate = 0;
    double density(double value) const;
    void take(double value);
  };
  const Run& likeliest() const;
  Run fresh_;
  double change_;
  std::vector<Run> runs_;  // the shortest first
};

}  // namespace tideline
