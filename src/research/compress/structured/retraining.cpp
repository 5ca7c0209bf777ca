#include "research/compress/structured/retraining.h"

#include "models/compress/algebra/retrain.h"

namespace tideline::compression {
namespace {

// The original's scores tell a small model more than the labels alone. Without labels the trainer uses them anyway.
Result<std::vector<MatchedTensor>> scores_to_match(const Task& task) {
  constexpr double kWeight = 4;
  std::vector<MatchedTensor> matched;
  if (task.samples.empty() || task.samples.front().label == kNoLabel) return matched;
  const std::string scores = find_layers(task.model.graph()).found.back().output;
  TIDELINE_TRY(const onnx::ModelProto teacher, parse_onnx(task.original));
  // After another method, the last layer that can still be changed need not be the original's last.
  const std::vector<Layer> layers = find_layers(teacher.graph()).found;
  if (!layers.empty() && layers.back().output == scores) matched.push_back({scores, kWeight});
  return matched;
}

}  // namespace

std::vector<std::string> remaining_parameters(const onnx::GraphProto& graph, const std::vector<Layer>& replaced) {
  std::vector<std::string> names = parameters_of(graph);
  for (const Layer& layer : replaced) std::erase(names, layer.weight);
  return names;
}

Status retrain(const Task& task, std::vector<std::string> trainable, onnx::ModelProto& model) {
  TIDELINE_CHECK_OK(finish(model));
  TIDELINE_TRY(std::vector<MatchedTensor> matched, scores_to_match(task));
  const Retraining retraining{.trainable = std::move(trainable),
                              .epochs = task.settings.number(kRetrainingEpochs.name).value_or(8),
                              .learning_rate = task.settings.number(kRetrainingRate.name).value_or(0.003),
                              .matched = std::move(matched)};
  return retrain(task, model, retraining, *model.mutable_graph());
}

}  // namespace tideline::compression
