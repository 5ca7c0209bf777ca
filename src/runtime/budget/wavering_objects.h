// WaveringObjects: remembers the places where the original model finds a doubtful object in some checks, and not in others. Such
// an object crosses the threshold with the camera's noise, which no lossy option reproduces. A value.
#pragma once

#include <vector>

#include "models/output/boxes.h"

namespace tideline::budget {

class WaveringObjects {
 public:
  explicit WaveringObjects(double threshold) : threshold_(threshold) {}

  // Takes both sides of a check. It removes the wavering objects from them, unless one side finds the object clearly.
  void remove_from(std::vector<Box>& reference, std::vector<Box>& result);
  // For a result without a reference.
  void remove_from(std::vector<Box>& result) const;

 private:
  struct Place {
    Box box;
    bool is_found = false;  // by the original model, in the last check
    int crossings = 0;      // of the threshold
    int calm_checks = 0;    // since the last crossing
  };

  bool is_clear(const Box& box) const;
  bool is_wavering(const Box& box, const std::vector<Box>& other_side) const;

  double threshold_;
  std::vector<Place> places_;  // the oldest first
};

}  // namespace tideline::budget
