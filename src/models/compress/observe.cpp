#include "models/compress/observe.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/check.h"

namespace tideline::compression {

Result<Observer> Observer::load(Engine& engine, const onnx::ModelProto& model, const std::vector<std::string>& tensors) {
  onnx::ModelProto copy = model;
  copy.mutable_graph()->clear_output();
  for (const std::string& name : tensors) copy.mutable_graph()->add_output()->set_name(name);
  TIDELINE_TRY(const std::string bytes, finish(copy));
  TIDELINE_TRY(std::unique_ptr<Session> session, engine.load_onnx(bytes, {}));
  return Observer(std::move(session));
}

Result<std::vector<Tensor>> Observer::run(const Sample& sample, const Control& control) {
  TIDELINE_CHECK_OK(control.check());
  std::vector<TensorView> inputs;
  for (const TensorSpec& spec : session_->inputs()) {
    const auto found = std::ranges::find(sample.inputs, spec.name, [](const Tensor& tensor) { return tensor.spec.name; });
    if (found == sample.inputs.end())
      return Error{ErrorCode::kInvalidArgument, fmt::format("a sample has no value for the input '{}'", spec.name)};
    inputs.push_back(view(*found));
  }
  std::vector<RunOutput> outputs(session_->outputs().size());
  TIDELINE_CHECK_OK(session_->run(inputs, outputs, {.cancel = &control.cancel}));
  std::vector<Tensor> seen;
  seen.reserve(outputs.size());
  for (RunOutput& output : outputs) seen.push_back({std::move(output.spec), Buffer::copy_of(output.bytes)});
  return seen;
}

std::span<const float> floats_of(const Tensor& tensor) {
  TIDELINE_CHECK(tensor.spec.dtype == DType::kFloat32);
  return {reinterpret_cast<const float*>(tensor.data.data()), tensor.data.size() / sizeof(float)};
}

Dims measured_shape(const LoadedModel& loaded, std::string_view tensor) {
  for (const GraphTensor& known : loaded.model.graph().tensors)
    if (known.spec.name == tensor) return known.measured_shape;
  return {};
}

std::vector<const Sample*> spread(Samples samples, std::size_t count) {
  count = std::min(count, samples.size());
  std::vector<const Sample*> chosen;
  chosen.reserve(count);
  for (std::size_t i = 0; i < count; ++i) chosen.push_back(&samples[i * samples.size() / count]);
  return chosen;
}

}  // namespace tideline::compression
