#include "models/autoconfig/label_guess.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <span>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/autoconfig/trial_outputs.h"
#include "models/output/floats.h"

namespace tideline {
namespace {

struct ScoreFit {
  bool are_probabilities = true;
  bool agree = true;  // the top score of every row is the label's
};

ScoreFit fit_of_scores(std::span<const float> scores, std::span<const float> one_hot, std::size_t classes) {
  ScoreFit fit;
  for (std::size_t first = 0; first + classes <= scores.size(); first += classes) {
    const std::span<const float> row = scores.subspan(first, classes);
    const auto top = static_cast<std::size_t>(std::ranges::max_element(row) - row.begin());
    fit.agree = fit.agree && one_hot[first + top] == 1;
    fit.are_probabilities = fit.are_probabilities && std::ranges::min(row) >= -1e-4F &&
                            std::abs(std::accumulate(row.begin(), row.end(), 0.0) - 1) < 1e-3;
  }
  return fit;
}

}  // namespace

OutputGuess guess_by_label(const std::vector<Tensor>& outputs, const Tensor& one_hot, const Clues& clues) {
  const OwnLabel& label = *clues.label;
  const std::string name = printable(label.output);
  const std::vector<Numbers> numbers = numbers_of(outputs);
  const auto scores = std::ranges::find_if(numbers, [&](const Numbers& output) {
    return output.spec.name == label.scores && is_float(output.spec.dtype) && output.spec.shape == one_hot.spec.shape;
  });
  const auto chosen = Floats::of(view(one_hot));
  const ScoreFit fit = scores != numbers.end() && chosen ? fit_of_scores(scores->values, chosen->values(), label.classes.size())
                                                         : ScoreFit{.are_probabilities = false, .agree = false};
  OutputGuess guess{.what = fmt::format("a classifier of {} classes", label.classes.size()),
                    .classes = std::ssize(label.classes),
                    .is_sure = true};
  // Loading ranks scores by the label, except where the graph promises that they agree.
  if (label.is_top_score ? fit.agree : fit.are_probabilities) {
    guess.section.tensors = {label.scores};
    if (!fit.are_probabilities) guess.section.steps.push_back({.kind = OutputKind::kSoftmax});
    guess.section.steps.push_back(
        {.kind = OutputKind::kTopk, .k = static_cast<std::uint32_t>(std::min(kClassesShown, guess.classes))});
    guess.why = fmt::format("the first class is the model's own label '{}'; scores are {}", name,
                            fit.are_probabilities ? "its probabilities" : "a softmax of its logits or decision values");
  } else {
    guess.section.tensors = {label.output};
    guess.section.steps.push_back({.kind = OutputKind::kArgmax});
    guess.why = fmt::format("the class is the model's own label '{}', without a score", name);
    if (!label.scores.empty())
      guess.notes.push_back(
          fmt::format("'{}' has no probabilities that rank the classes as the label does: remove the `output` section to get "
                      "both as they are",
                      printable(label.scores)));
  }
  return account_for_outputs(std::move(guess), clues);
}

}  // namespace tideline
