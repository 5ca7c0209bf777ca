#include "models/load/false_sizes.h"

#include <algorithm>
#include <cstring>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "core/platform/host.h"
#include "core/tensor/strings.h"
#include "models/engine/probe.h"
#include "models/model/declared_sizes.h"
#include "models/model/model_copy.h"
#include "models/model/op_pieces.h"

namespace tideline {
namespace {

using TensorAxes = std::set<std::pair<std::string, std::size_t>>;

// Which open dimensions a trial changes. Some models open one that they cannot vary.
enum class VariedAxes : std::uint8_t { kAll, kFirst, kOthers };

std::int64_t varied_size(std::int64_t size, std::size_t axis, VariedAxes varied) {
  // Cheap to run, and a multiple of the usual strides.
  constexpr std::int64_t kSmallSide = 64;
  if (varied == (axis == 0 ? VariedAxes::kOthers : VariedAxes::kFirst)) return size;
  return size >= 2 * kSmallSide && varied != VariedAxes::kOthers ? kSmallSide : 2 * size;
}

// Repeats the sample's values, which are valid as tokens and indices.
Result<Buffer> repeated_values(const Tensor& value, const std::vector<std::int64_t>& shape) {
  if (value.spec.dtype == DType::kString) {
    TIDELINE_TRY(const std::vector<std::string_view> given, strings_of(view(value)));
    TIDELINE_TRY(const std::size_t count, string_count(shape));
    std::vector<std::string_view> strings(count);
    for (std::size_t i = 0; i < count; ++i) strings[i] = given[i % given.size()];
    return pack_strings(strings);
  }
  TIDELINE_TRY(const Bytes bytes, byte_size(value.spec.dtype, shape));
  if (bytes > memory_share_bytes()) return Error{ErrorCode::kOverloaded, "the input does not fit into memory"};
  Buffer data(bytes);
  for (std::size_t at = 0; at < data.size(); at += value.data.size())
    std::memcpy(data.data() + at, value.data.data(), std::min(value.data.size(), data.size() - at));
  return data;
}

Result<std::vector<Tensor>> varied_inputs(const Graph& graph, const std::vector<Tensor>& sample, VariedAxes varied) {
  std::vector<Tensor> inputs;
  for (std::size_t i = 0; i < sample.size(); ++i) {
    const std::vector<std::int64_t>& declared = graph.tensor(graph.inputs[i]).spec.shape;
    TensorSpec spec = sample[i].spec;
    for (std::size_t axis = 0; axis < std::min(declared.size(), spec.shape.size()); ++axis)
      if (declared[axis] == kUnknownDim) spec.shape[axis] = varied_size(spec.shape[axis], axis, varied);
    TIDELINE_TRY(Buffer data, repeated_values(sample[i], spec.shape));
    inputs.push_back({std::move(spec), std::move(data)});
  }
  return inputs;
}

// The fixed dimensions of `graph` that are different or open in `others`.
TensorAxes differing_axes(const Graph& graph, const std::vector<TensorSpec>& others) {
  std::map<std::string_view, const std::vector<std::int64_t>*> shapes;
  for (const TensorSpec& spec : others) shapes.emplace(spec.name, &spec.shape);
  TensorAxes axes;
  for (const GraphTensor& tensor : graph.tensors) {
    const auto other = shapes.find(tensor.spec.name);
    if (other == shapes.end() || !tensor.is_measured) continue;
    const std::vector<std::int64_t>& shape = tensor.spec.shape;
    for (std::size_t axis = 0; axis < shape.size(); ++axis)
      if (shape[axis] >= 0 && (other->second->size() != shape.size() || (*other->second)[axis] != shape[axis]))
        axes.emplace(tensor.spec.name, axis);
  }
  return axes;
}

Result<std::vector<TensorSpec>> inferred_specs(Engine& engine, const Model& model, const CancelToken& cancel) {
  TIDELINE_TRY(const std::string outline, outline_onnx(model));
  TIDELINE_TRY(const auto session, engine.load_onnx(outline, {.optimize = false, .cancel = &cancel}));
  return session->outputs();
}

Result<TensorAxes> refuted_axes(Engine& engine, const Model& model, const std::vector<Tensor>& sample,
                                const CancelToken& cancel) {
  TIDELINE_TRY(Model bare, copy_model(model));
  TIDELINE_CHECK_OK(open_declared_sizes(bare, [](const std::string&, std::size_t) { return true; }));
  TensorAxes refuted;
  if (const auto inferred = inferred_specs(engine, bare, cancel); !inferred || differing_axes(model.graph(), *inferred).empty())
    return refuted;
  for (const VariedAxes varied : {VariedAxes::kAll, VariedAxes::kFirst, VariedAxes::kOthers}) {
    const auto inputs = varied_inputs(model.graph(), sample, varied);
    if (!inputs || std::ranges::equal(*inputs, sample, {}, &Tensor::spec, &Tensor::spec)) continue;
    if (!probe_shapes(engine, bare, *inputs, {.cancel = &cancel})) continue;
    std::vector<TensorSpec> measured;
    for (const GraphTensor& tensor : bare.graph().tensors)
      if (tensor.is_measured) measured.push_back({tensor.spec.name, tensor.spec.dtype, tensor.measured_shape});
    refuted.merge(differing_axes(model.graph(), measured));
    if (varied == VariedAxes::kAll) break;
  }
  return refuted;
}

}  // namespace

Result<bool> open_false_sizes(Engine& engine, Model& model, const std::vector<Tensor>& sample, const CancelToken& cancel) {
  const auto is_open = [&](TensorId id) { return std::ranges::count(model.graph().tensor(id).spec.shape, kUnknownDim) > 0; };
  if (std::ranges::none_of(model.graph().inputs, is_open)) return false;
  TIDELINE_TRY(const TensorAxes refuted, refuted_axes(engine, model, sample, cancel));
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  if (refuted.empty()) return false;
  const auto is_refuted = [&](const std::string& tensor, std::size_t axis) { return refuted.contains({tensor, axis}); };
  TIDELINE_CHECK_OK(open_declared_sizes(model, is_refuted));
  TIDELINE_CHECK_OK(probe_shapes(engine, model, sample, {.cancel = &cancel}));
  return true;
}

}  // namespace tideline
