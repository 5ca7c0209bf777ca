// What every format of boxes ends in: the best candidates, and the classes of one place. Internal to output/.
#pragma once

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <limits>
#include <vector>

#include "models/output/boxes.h"

namespace tideline {

// The best candidates seen so far, at most as many as wanted.
class Candidates {
 public:
  explicit Candidates(const OutputStep& step)
      : most_(step.candidates > 0 ? step.candidates : kAllCandidates), score_(static_cast<float>(step.score)) {}

  // False also for what is not a number.
  bool wants(float score) const { return score >= score_ && std::isfinite(score); }

  void add_centre(double cx, double cy, double width, double height, float score, std::size_t label) {
    add_corners(cx - width / 2, cy - height / 2, cx + width / 2, cy + height / 2, score, label);
  }

  void add_corners(double x1, double y1, double x2, double y2, float score, std::size_t label) {
    const Box box{static_cast<float>(x1),   static_cast<float>(y1), static_cast<float>(x2), static_cast<float>(y2), score,
                  static_cast<float>(label)};
    if (!std::isfinite(box.x1) || !std::isfinite(box.y1) || !std::isfinite(box.x2) || !std::isfinite(box.y2)) return;
    if (box.x2 < box.x1 || box.y2 < box.y1) return;
    const Candidate candidate{box, count_++};
    if (heap_.size() == most_) {
      if (!better(candidate, heap_.front())) return;
      std::pop_heap(heap_.begin(), heap_.end(), better);
      heap_.pop_back();
    }
    heap_.push_back(candidate);
    std::push_heap(heap_.begin(), heap_.end(), better);
  }

  std::vector<Box> take() {
    std::sort(heap_.begin(), heap_.end(), better);
    std::vector<Box> boxes;
    for (const Candidate& candidate : heap_) boxes.push_back(candidate.box);
    return boxes;
  }

 private:
  struct Candidate {
    Box box;
    std::uint64_t order = 0;
  };
  // Equal ones in the network's order.
  static bool better(const Candidate& a, const Candidate& b) {
    return a.box.score != b.box.score ? a.box.score > b.box.score : a.order < b.order;
  }

  const std::size_t most_;
  const float score_;
  std::uint64_t count_ = 0;
  std::vector<Candidate> heap_;  // the worst in front
};

// Calls `emit(score, label)` for the best class, or for every class above the score. `of(c)`: the raw number of class c;
// `score_of(raw)`: its score, which must not fall as the raw number rises.
void for_classes(const OutputStep& step, std::size_t classes, const Candidates& best, const auto& of, const auto& score_of,
                 const auto& emit) {
  if (step.every_class) {
    for (std::size_t c = 0; c < classes; ++c)
      if (const float score = score_of(of(c)); best.wants(score)) emit(score, c);
    return;
  }
  std::size_t winner = classes;
  float largest = 0;
  for (std::size_t c = 0; c < classes; ++c) {
    const float raw = of(c);
    if (std::isnan(raw) || (winner < classes && !(raw > largest))) continue;
    winner = c;
    largest = raw;
  }
  if (winner == classes) return;
  if (const float score = score_of(largest); best.wants(score)) emit(score, winner);
}

// e^(x - largest) / sum, with any number's place taken by `of`.
struct Softmax {
  float largest = -std::numeric_limits<float>::infinity();
  float sum = 0;
  Softmax(std::size_t count, const auto& of) {
    for (std::size_t c = 0; c < count; ++c) largest = std::max(largest, of(c));
    for (std::size_t c = 0; c < count; ++c) sum += std::exp(of(c) - largest);
  }
  float operator()(float raw) const { return std::exp(raw - largest) / sum; }
};

}  // namespace tideline
