// WaveringObjects: remembers where checks have seen a score near the threshold. An object that rests there crosses the threshold
// with the camera's noise, which no quality of video reproduces. A value.
#pragma once

#include <vector>

#include "models/output/boxes.h"

namespace tideline::budget {

class WaveringObjects {
 public:
  // Takes both sides of a check, and removes such objects from them.
  void remove_from(std::vector<Box>& reference, std::vector<Box>& result, double threshold);

 private:
  std::vector<Box> places_;  // the oldest first
};

}  // namespace tideline::budget
