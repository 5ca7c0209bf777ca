// The scores that a classifier's ops make, before its output steps. Filter models and first stages decide by them. Pure.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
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

struct ClassLogits {
  std::size_t classes = 0;
  std::vector<double> values;  // a row for each input of a batch, up to a constant
};

// Recovers the logits of a model that picks_best_class() from its tensors.
class LogitReader {
 public:
  // For the tensor in front of the output steps.
  static std::optional<LogitReader> of_scores(const LoadedModel& loaded);
  // For its results. Nothing also if they lack the second best score.
  static std::optional<LogitReader> of_results(const LoadedModel& loaded);

  // Classes that a `topk` omits get the best score that they could have. Nothing: the tensors have another form.
  std::optional<ClassLogits> read(std::span<const Tensor> tensors) const;

 private:
  std::size_t classes_ = 0;
  std::size_t listed_ = 0;  // by `topk`; 0: all classes in their order
  bool is_probability_ = false;
};

}  // namespace tideline
