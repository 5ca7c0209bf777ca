// The scores that a classifier's ops make, before its output steps. Filter models and first stages decide by them. Pure.
#pragma once

#include <optional>
#include <vector>

#include "models/load/load.h"

namespace tideline {

// Numbers that say which class an input is of.
struct ClassScores {
  std::vector<float> numbers;
  bool is_probability = false;  // otherwise logits
  bool is_single = false;       // each number has a probability of its own, not one that it shares with the others
};

// Their form, with a zero for each class. Nothing: it is no classifier, or answers for several inputs at once.
std::optional<ClassScores> class_scores_of(const LoadedModel& loaded);

// Whether its result is the best of several classes that compete, so that the margin between the first two tells how sure it is.
bool picks_best_class(const LoadedModel& loaded);

}  // namespace tideline
