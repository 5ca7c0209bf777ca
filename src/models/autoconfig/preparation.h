// How pictures are prepared for a model: what a file says of it, what follows from the exporter, what is usual for the rest.
// Pure; thread-safe.
#pragma once

#include <vector>

#include "models/autoconfig/clues.h"
#include "models/autoconfig/output_guess.h"
#include "models/autoconfig/reading.h"

namespace tideline {

struct Preparation {
  InputSection input;
  std::vector<Remark> remarks;
  std::vector<OtherWay> others;
  bool guesses_normalisation = false;
};
// REQUIRES: clues.picture. `width` and `height`: what the model was run with. `output`: null before that is known.
Preparation guess_preparation(const Clues& clues, std::uint32_t width, std::uint32_t height, const OutputGuess* output);

}  // namespace tideline
