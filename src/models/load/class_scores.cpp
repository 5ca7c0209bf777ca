#include "models/load/class_scores.h"

#include <algorithm>
#include <functional>
#include <numeric>

#include "models/model/logits.h"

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

}  // namespace tideline
