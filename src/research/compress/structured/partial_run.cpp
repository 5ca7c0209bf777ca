#include "research/compress/structured/partial_run.h"

#include <algorithm>
#include <set>

#include "core/base/check.h"

namespace tideline::compression {

PartialRun::PartialRun(Engine& engine, const onnx::ModelProto& model, const std::vector<const Sample*>& samples)
    : engine_(engine), model_(model) {
  TIDELINE_CHECK(!samples.empty());
  for (const Sample* sample : samples) {
    Sample& copy = live_.emplace_back();
    for (const Tensor& input : sample->inputs) copy.inputs.push_back({input.spec, Buffer::copy_of(input.data.span())});
  }
  std::set<std::string> variables;
  for (const Tensor& input : samples.front()->inputs) variables.insert(input.spec.name);
  for (int i = 0; i < model.graph().node_size(); ++i) {
    const onnx::NodeProto& node = model.graph().node(i);
    onnx::GraphProto alone;
    *alone.add_node() = node;
    bool is_variable = false;
    for (const auto& [name, count] : count_uses(alone)) {
      last_reader_[name] = i;
      is_variable |= variables.contains(name);
    }
    is_variable_.push_back(is_variable);
    if (is_variable) variables.insert(node.output().begin(), node.output().end());
  }
}

bool PartialRun::is_read_from(const std::string& tensor, int node) const {
  const auto found = last_reader_.find(tensor);
  return found != last_reader_.end() && found->second >= node;
}

// Constants are computed again where they are needed, and not stored for each sample.
onnx::ModelProto PartialRun::part_before(int node) const {
  onnx::ModelProto part;
  part.set_ir_version(model_.ir_version());
  *part.mutable_opset_import() = model_.opset_import();
  *part.mutable_functions() = model_.functions();
  onnx::GraphProto& graph = *part.mutable_graph();
  graph.set_name("part");
  for (int i = 0; i < node; ++i)
    if (i >= next_ || !is_variable_[i]) *graph.add_node() = model_.graph().node(i);
  const auto uses = count_uses(graph);
  for (const onnx::TensorProto& tensor : model_.graph().initializer())
    if (uses.contains(tensor.name())) *graph.add_initializer() = tensor;
  for (const Tensor& tensor : live_.front().inputs) {
    if (!uses.contains(tensor.spec.name)) continue;
    onnx::ValueInfoProto& input = *graph.add_input();
    input.set_name(tensor.spec.name);
    onnx::TypeProto::Tensor& type = *input.mutable_type()->mutable_tensor_type();
    type.set_elem_type(static_cast<int>(tensor.spec.dtype));
    onnx::TensorShapeProto& shape = *type.mutable_shape();
    while (shape.dim_size() < std::ssize(tensor.spec.shape)) shape.add_dim();
  }
  return part;
}

Status PartialRun::advance_to(int node, const Control& control) {
  TIDELINE_CHECK(node >= next_);
  std::vector<std::string> wanted;
  for (int i = next_; i < node; ++i)
    for (const std::string& output : model_.graph().node(i).output())
      if (is_variable_[i] && is_read_from(output, node)) wanted.push_back(output);
  if (!wanted.empty()) {
    TIDELINE_TRY(Observer observer, Observer::load(engine_, part_before(node), wanted));
    for (Sample& sample : live_) {
      TIDELINE_TRY(std::vector<Tensor> made, observer.run(sample, control));
      std::erase_if(sample.inputs, [&](const Tensor& tensor) { return !is_read_from(tensor.spec.name, node); });
      for (std::size_t i = 0; i < made.size(); ++i) {
        made[i].spec.name = wanted[i];
        sample.inputs.push_back(std::move(made[i]));
      }
    }
  }
  next_ = node;
  return {};
}

const Tensor& PartialRun::tensor(std::size_t sample, const std::string& name) const {
  const std::vector<Tensor>& live = live_[sample].inputs;
  const auto found = std::ranges::find_if(live, [&](const Tensor& tensor) { return tensor.spec.name == name; });
  TIDELINE_CHECK(found != live.end());
  return *found;
}

}  // namespace tideline::compression
