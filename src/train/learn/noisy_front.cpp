#include "train/learn/noisy_front.h"

#include <algorithm>
#include <cstring>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/compress/graph_edit.h"
#include "models/model/model.h"
#include "models/model/noise_op.h"
#include "models/noise/noise_block.h"

namespace tideline::train {
namespace {

std::span<float> feature_row(Tensor& tensor, std::size_t row) {
  const std::size_t width = tensor.data.size() / sizeof(float) / static_cast<std::size_t>(tensor.spec.shape.front());
  return {reinterpret_cast<float*>(tensor.data.data()) + row * width, width};
}

std::vector<float> joined_row(std::vector<Tensor>& tensors, std::size_t row) {
  std::vector<float> joined;
  for (Tensor& tensor : tensors) std::ranges::copy(feature_row(tensor, row), std::back_inserter(joined));
  return joined;
}

// Training one would change the frozen layers too.
Status check_no_shared_weight(const Graph& graph, const std::vector<bool>& is_before) {
  const auto is_frozen = [&](OpId id) { return is_before[index(id)]; };
  const auto is_trained = [&](OpId id) { return !is_before[index(id)] && !graph.op(id).is_dead; };
  for (const GraphTensor& tensor : graph.tensors)
    if (tensor.is_initializer && tensor.weight_elements > 0 && std::ranges::any_of(tensor.consumers, is_frozen) &&
        std::ranges::any_of(tensor.consumers, is_trained))
      return Error{ErrorCode::kUnsupported,
                   fmt::format("layers on both sides of the noise share the weight '{}'", printable(tensor.spec.name))};
  return {};
}

// `features`: of one sample.
Result<std::string> model_behind(const Model& model, const std::vector<bool>& is_before, const std::vector<Tensor>& features) {
  const Graph& graph = model.graph();
  TIDELINE_TRY(const std::string bytes, model.onnx_bytes());
  TIDELINE_TRY(onnx::ModelProto proto, compression::parse_onnx(bytes));
  onnx::GraphProto& edited = *proto.mutable_graph();
  const onnx::TensorShapeProto::Dimension batch = edited.input(0).type().tensor_type().shape().dim(0);
  edited.clear_input();
  for (const Tensor& tensor : features) {
    onnx::ValueInfoProto& input = *edited.add_input();
    input.set_name(tensor.spec.name);
    auto& type = *input.mutable_type()->mutable_tensor_type();
    type.set_elem_type(onnx::TensorProto::FLOAT);
    *type.mutable_shape()->add_dim() = batch;
    for (const std::int64_t dim : std::span(tensor.spec.shape).subspan(1)) type.mutable_shape()->add_dim()->set_dim_value(dim);
  }
  google::protobuf::RepeatedPtrField<onnx::NodeProto> nodes;
  nodes.Swap(edited.mutable_node());
  for (std::size_t k = 0; k < graph.ops.size(); ++k)
    if (!is_before[k] || graph.ops[k].is_constant) edited.add_node()->Swap(nodes.Mutable(static_cast<int>(k)));
  return compression::finish(proto);
}

}  // namespace

Result<NoisyFront::Split> NoisyFront::split(const std::string& file, const std::string& name, const NoiseSection& section,
                                            const std::vector<std::int64_t>& sample_shape, const std::string& output) {
  TIDELINE_TRY(const Model whole, Model::parse(file, name, ""));
  if (whole.graph().outputs.empty()) return Error{ErrorCode::kUnsupported, "the model has no output"};
  const std::string trained = output.empty() ? whole.graph().tensor(whole.graph().outputs.front()).spec.name : output;
  TIDELINE_TRY(const Model model, Model::parse(file, name, "", {.outputs = {trained}}));
  const Graph& graph = model.graph();
  TIDELINE_TRY(const std::vector<TensorId> tensors, noised_tensors(graph, section));
  TIDELINE_CHECK_OK(check_no_bypass(graph, tensors, {}, ShapeOps::kCount));
  const std::vector<bool> is_before = ops_before(graph, tensors);
  TIDELINE_CHECK_OK(check_no_shared_weight(graph, is_before));
  const std::string& input = graph.tensor(graph.inputs.front()).spec.name;
  std::unique_ptr<Net> net;
  if (tensors != graph.inputs) {
    NetSelection selection{.outputs = {}, .is_frozen = true};
    for (const TensorId id : tensors) selection.outputs.push_back(graph.tensor(id).spec.name);
    TIDELINE_TRY(net, Net::load_selection(file, name, selection));
  }
  Split parts{.front = std::unique_ptr<NoisyFront>(new NoisyFront(section, std::move(net), input)), .behind = {}};
  Tensor zeros{TensorSpec{"", DType::kFloat32, sample_shape}, Buffer()};
  zeros.spec.shape.insert(zeros.spec.shape.begin(), 1);
  TIDELINE_TRY(const Bytes bytes, byte_size(zeros.spec.dtype, zeros.spec.shape));
  zeros.data = Buffer(bytes);
  std::memset(zeros.data.data(), 0, bytes);
  TIDELINE_TRY(std::vector<Tensor> features, parts.front->clean_features(zeros));
  TIDELINE_TRY(parts.behind, model_behind(model, is_before, features));
  return parts;
}

Result<std::vector<Tensor>> NoisyFront::clean_features(const Tensor& batch) {
  std::vector<Tensor> features;
  const auto add = [&](const Tensor& tensor) {
    Buffer data = Buffer::copy_of(tensor.data.span());
    features.push_back({tensor.spec, std::move(data)});
  };
  if (net_ == nullptr) {
    add(batch);
    features.back().spec.name = input_;
    return features;
  }
  TIDELINE_TRY(const auto pass, net_->forward(net_->whole(), {view(batch)}, {.gradients = false}));
  for (const Tensor& tensor : pass->outputs()) {
    if (tensor.spec.shape.empty() || tensor.spec.shape.front() != batch.spec.shape.front())
      return Error{ErrorCode::kUnsupported, fmt::format("the first dimension of '{}' is not the batch: put the noise "
                                                        "after another block",
                                                        printable(tensor.spec.name))};
    add(tensor);
  }
  return features;
}

Result<std::vector<Tensor>> NoisyFront::features(const Tensor& batch) {
  TIDELINE_TRY(const NoiseBlock block, NoiseBlock::make(section_));
  TIDELINE_TRY(std::vector<Tensor> tensors, clean_features(batch));
  for (std::size_t row = 0; row < static_cast<std::size_t>(batch.spec.shape.front()); ++row) {
    std::vector<float> joined = joined_row(tensors, row);
    TIDELINE_CHECK_OK(block.apply(joined));
    const float* next = joined.data();
    for (Tensor& tensor : tensors) {
      const std::span<float> part = feature_row(tensor, row);
      std::copy_n(next, part.size(), part.begin());
      next += part.size();
    }
  }
  return tensors;
}

Result<std::vector<double>> NoisyFront::norms(const Tensor& batch) {
  TIDELINE_TRY(std::vector<Tensor> tensors, clean_features(batch));
  std::vector<double> all;
  for (std::size_t row = 0; row < static_cast<std::size_t>(batch.spec.shape.front()); ++row)
    all.push_back(clipped_norm(section_.mechanism, joined_row(tensors, row)));
  return all;
}

}  // namespace tideline::train
