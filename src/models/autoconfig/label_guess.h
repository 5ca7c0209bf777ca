// The output section of a classifier that has its own label (models/model/own_label.h). Pure; thread-safe.
#pragma once

#include <vector>

#include "models/autoconfig/output_guess.h"

namespace tideline {

// `one_hot`: the label of the trial run that made `outputs`, as float32[rows, classes]. The scores are read where they are
// probabilities or agree with it; otherwise the label alone. REQUIRES: clues.label.
OutputGuess guess_by_label(const std::vector<Tensor>& outputs, const Tensor& one_hot, const Clues& clues);

}  // namespace tideline
