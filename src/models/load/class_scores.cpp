#include "models/load/class_scores.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <limits>
#include <numeric>

#include "models/model/logits.h"
#include "models/output/floats.h"

namespace tideline {

std::optional<ClassScores> class_scores_of(const LoadedModel& loaded) {
  const std::vector<TensorSpec>& made = loaded.chain.cuts[loaded.chain.output_cut()].tensors;
  if (made.size() != 1 || made[0].shape.empty()) return std::nullopt;
  if (made[0].dtype != DType::kFloat32 && made[0].dtype != DType::kFloat16) return std::nullopt;
  const std::int64_t classes = made[0].shape.back();
  const std::int64_t numbers = std::accumulate(made[0].shape.begin(), made[0].shape.end(), std::int64_t{1}, std::multiplies<>());
  if (classes < 1 || numbers != classes) return std::nullopt;
  const Graph& graph = loaded.model.graph();
  const auto output =
      std::ranges::find_if(graph.outputs, [&](TensorId id) { return graph.tensor(id).spec.name == made[0].name; });
  if (output == graph.outputs.end()) return std::nullopt;
  const Logits logits = find_logits(graph, *output);
  ClassScores form{.numbers = std::vector<float>(static_cast<std::size_t>(classes)), .is_single = classes == 1};
  if (logits.made_answer == kNoOp) return form;
  const std::string& type = graph.op(logits.made_answer).type;
  if (type != "Softmax" && type != "Sigmoid" && type != "LogSoftmax") return std::nullopt;
  form.is_probability = type != "LogSoftmax";
  form.is_single = logits.is_sigmoid || classes == 1;
  return form;
}

bool picks_best_class(const LoadedModel& loaded) {
  const auto keeps_ranks = [](const OutputStep& step) {
    return step.kind == OutputKind::kSoftmax || step.kind == OutputKind::kTopk || step.kind == OutputKind::kArgmax;
  };
  if (loaded.result_parts.size() != 1 || loaded.result_parts.front().type != ResultType::kClasses) return false;
  const std::optional<ClassScores> scores = class_scores_of(loaded);
  return scores && !scores->is_single && std::ranges::all_of(loaded.chain.output_steps, keeps_ranks);
}

std::optional<LogitReader> LogitReader::of_scores(const LoadedModel& loaded) {
  const std::optional<ClassScores> scores = picks_best_class(loaded) ? class_scores_of(loaded) : std::nullopt;
  if (!scores) return std::nullopt;
  LogitReader reader;
  reader.classes_ = scores->numbers.size();
  reader.is_probability_ = scores->is_probability;
  return reader;
}

std::optional<LogitReader> LogitReader::of_results(const LoadedModel& loaded) {
  std::optional<LogitReader> reader = of_scores(loaded);
  if (!reader) return std::nullopt;
  for (const OutputStep& step : loaded.chain.output_steps)
    if (step.kind == OutputKind::kSoftmax && !reader->is_probability_)
      reader->is_probability_ = true;
    else if (step.kind == OutputKind::kTopk && step.k > 1)
      reader->listed_ = step.k;
    else
      return std::nullopt;
  return reader;
}

std::optional<ClassLogits> LogitReader::read(std::span<const Tensor> tensors) const {
  if (tensors.size() != (listed_ > 0 ? 2U : 1U)) return std::nullopt;
  const auto scores = Floats::of(view(tensors.front())), indices = Floats::of_numbers(view(tensors.back()));
  if (!scores || !indices || scores->values().size() != indices->values().size() ||
      scores->values().size() % (listed_ > 0 ? listed_ : classes_) != 0)
    return std::nullopt;
  const auto logit = [&](std::size_t i) -> double {
    const float score = scores->values()[i];
    return is_probability_ ? std::log(std::max<double>(score, std::numeric_limits<float>::min())) : score;
  };
  ClassLogits logits{.classes = classes_, .values = {}};
  if (listed_ == 0) {
    for (std::size_t i = 0; i < scores->values().size(); ++i) logits.values.push_back(logit(i));
    return logits;
  }
  const auto is_class = [&](float index) { return index >= 0 && index < static_cast<float>(classes_); };
  for (std::size_t first = 0; first < scores->values().size(); first += listed_) {
    const std::span<const float> row = indices->values().subspan(first, listed_);
    // A score below the step's `score` has no class.
    const auto named = static_cast<std::size_t>(std::ranges::find_if_not(row, is_class) - row.begin());
    const std::size_t begin = logits.values.size();
    logits.values.resize(begin + classes_, logit(first + std::min(named, listed_ - 1)));
    for (std::size_t i = 0; i < named; ++i) logits.values[begin + static_cast<std::size_t>(row[i])] = logit(first + i);
  }
  return logits;
}

}  // namespace tideline
