// DoubtThreshold: decides which results of a cascade's first stage are confident, and steers that threshold so that they keep the
// accuracy budget (docs/internals/cascade.md). A state machine without clock or thread. Not thread-safe.
//
// Disagreements are too rare to steer by. But each result has a margin between its two best logits, and each comparison with the
// original model shows how far that margin was off. The two give the chance that a result is wrong, so every result steers.
#pragma once

#include <cstddef>
#include <random>
#include <span>

namespace tideline::budget {

// One input's logits by both stages.
struct MarginPair {
  double quick = 0;  // between the first stage's two best classes
  double exact = 0;  // by which the original model prefers the same class; below 0 it prefers another
};
// Of the least confident row. REQUIRES: rows of `classes` logits, at least two.
double least_margin(std::span<const double> logits, std::size_t classes);
// The same row. REQUIRES: equal sizes.
MarginPair margin_pair(std::span<const double> quick, std::span<const double> exact, std::size_t classes);

// What a fit has found.
struct Doubt {
  double noise = 0;      // the root of the mean squared error of margins; above 0
  double threshold = 0;  // the least margin of a confident result
  double passed = 0;     // the share of inputs below it
};
// Where the steering would come to rest on these inputs. REQUIRES: there is one.
Doubt resting_doubt(std::span<const MarginPair> pairs, double max_loss);

class DoubtThreshold {
 public:
  // The share of confident results that are checked at random.
  static constexpr double kCheckedShare = 0.02;

  // `passed_max`: beyond this share the first stage saves nothing.
  DoubtThreshold(const Doubt& fitted, double max_loss, double passed_max);

  // For every result of the first stage. False for NaN.
  bool is_confident(double margin);
  // Of a confident result that was checked, or of one that was passed on.
  void take_pair(const MarginPair& pair, bool was_confident);

  // Each uses up the check that is due.
  bool takes_random_check();
  // After a surprising pair, or when the margins have shrunk.
  bool takes_extra_check();

  double threshold() const { return level_ * noise(); }
  // Of the recent inputs.
  double passed() const { return passed_; }
  bool saves_nothing() const { return passed_ > passed_max_; }

 private:
  double noise() const;

  double aim_, passed_max_;
  double variance_;
  double level_;  // the threshold, in units of the noise
  double level_at_pair_;
  double passed_;
  // Among the recent checks: the disagreements, and their expected number.
  double found_ = 0, expected_ = 0;
  double random_credit_ = 1;
  int extra_checks_ = 0;
  std::minstd_rand random_;
};

}  // namespace tideline::budget
