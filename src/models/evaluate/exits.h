// How a model with exits answers a data set when requests leave it early: by the rule that decides at run time
// (models/model/exit_rule.h), over answers that were computed once for all thresholds.
//
//   const std::vector<ExitAnswers> outputs{{.output = "exit1", .classes = 10, .logits = ...}, {.output = "", ...}};
//   const Leaving leaving = leave(outputs, labels, {{.threshold = 0.2}});
//   leaving.left[0].value;                                            // the share of samples that leave at exit1
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "models/model/exit_rule.h"

namespace tideline::train {

// What one output says of every sample.
struct ExitAnswers {
  std::string output;
  std::size_t classes = 0;
  std::vector<float> logits;  // a row of classes for each sample
};

// A part of a whole, and the ends of its 95 % confidence interval (Wilson, 1927).
struct Share {
  double value = 0;
  double low = 0;
  double high = 1;
};
// 0 of 0 is 0, and says nothing: 0 to 1.
Share share_of(std::size_t part, std::size_t all);

struct Leaving {
  Share accuracy;
  std::vector<Share> left;        // of all samples, at each exit; the last one is the whole model's
  std::vector<Share> accuracies;  // of those that left there
};
// `outputs`: the exits from the first on, then the whole model; `rules`: one for each exit. A sample leaves at the first exit
// that is sure. REQUIRES: as many rows of logits as labels.
Leaving leave(std::span<const ExitAnswers> outputs, std::span<const std::int32_t> labels, std::span<const ExitRule> rules);

}  // namespace tideline::train
