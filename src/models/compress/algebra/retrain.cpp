#include "models/compress/algebra/retrain.h"

#include <fmt/format.h>

#include "core/base/check.h"
#include "core/base/text.h"
#include "models/compress/algebra/matrix.h"
#include "models/compress/layers.h"

namespace tideline::compression {

std::vector<std::string> parameters_of(const onnx::GraphProto& graph) {
  std::vector<std::string> names;
  for (const Layer& layer : find_layers(graph).found) {
    names.push_back(layer.weight);
    if (!layer.bias.empty()) names.push_back(layer.bias);
  }
  return names;
}

Status retrain(const Task& task, onnx::ModelProto student, const Retraining& retraining, onnx::GraphProto& trained) {
  TIDELINE_CHECK(task.trainer != nullptr);
  TIDELINE_TRY(const std::string bytes, finish(student));
  const FitRequest request{.student = bytes,
                           .teacher = task.original,
                           .samples = task.samples,
                           .trainable = retraining.trainable,
                           .matched = retraining.matched,
                           .epochs = retraining.epochs,
                           .learning_rate = retraining.learning_rate,
                           .batch = 128,
                           .seed = task.seed * 16 + retraining.stage};
  TIDELINE_TRY(const std::string fitted, task.trainer->fit(request, task.control));
  TIDELINE_TRY(student, parse_onnx(fitted));
  for (const std::string& name : retraining.trainable) {
    const onnx::TensorProto* tensor = find_initializer(student.graph(), name);
    TIDELINE_CHECK(tensor != nullptr);
    const std::vector<float> values = floats_of(*tensor);
    if (!all_finite(values))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("training made '{}' not finite; lower the method's learning-rate", printable(name))};
    set_floats(trained, name, dims_of(*tensor), values);
  }
  return {};
}

Result<Retraining> optional_retraining(const Settings& settings) {
  const double epochs = settings.number(kEpochsOption.name).value_or(0);
  const std::optional<double> rate = settings.number(kLearningRateOption.name);
  if (rate && epochs == 0) return Error{ErrorCode::kInvalidArgument, "learning-rate needs retraining: set epochs too"};
  return Retraining{.epochs = epochs, .learning_rate = rate.value_or(1e-3)};
}

Result<std::string> finish_retrained(const Task& task, onnx::ModelProto& model) {
  TIDELINE_TRY(Retraining retraining, optional_retraining(task.settings));
  TIDELINE_TRY(std::string bytes, finish(model));
  if (retraining.epochs == 0) return bytes;
  retraining.trainable = parameters_of(model.graph());
  TIDELINE_CHECK_OK(retrain(task, model, retraining, *model.mutable_graph()));
  return finish(model);
}

}  // namespace tideline::compression
