#include "train/session/served_model.h"

#include <algorithm>
#include <unordered_set>
#include <vector>

#include <onnx/onnx_pb.h>

namespace tideline::train {
namespace {

// Appends nodes under names that the graph does not have yet.
class GraphTail {
 public:
  explicit GraphTail(onnx::GraphProto& graph) : graph_(graph) {
    for (const auto& input : graph.input()) names_.insert(input.name());
    for (const auto& tensor : graph.initializer()) names_.insert(tensor.name());
    for (const auto& node : graph.node()) {
      names_.insert(node.name());
      names_.insert(node.output().begin(), node.output().end());
    }
  }

  std::string node(const char* type, const std::string& name, const std::vector<std::string>& inputs) {
    onnx::NodeProto& node = *graph_.add_node();
    node.set_op_type(type);
    node.set_name(unused(name));
    for (const std::string& input : inputs) node.add_input(input);
    node.add_output(node.name());
    return node.name();
  }

  std::string constant(const std::string& name, const std::vector<std::int64_t>& shape, const auto& value_at) {
    onnx::TensorProto& tensor = *graph_.add_initializer();
    tensor.set_name(unused(name));
    tensor.set_data_type(onnx::TensorProto::FLOAT);
    for (const std::int64_t size : shape) tensor.add_dims(size);
    for (std::size_t i = 0; i < static_cast<std::size_t>(shape.front()); ++i) tensor.add_float_data(value_at(i));
    return tensor.name();
  }

 private:
  std::string unused(std::string name) {
    while (!names_.insert(name).second) name += '_';
    return name;
  }

  onnx::GraphProto& graph_;
  std::unordered_set<std::string> names_;
};

}  // namespace

Result<std::string> served_model(std::string_view onnx, const Target& target, std::size_t width) {
  onnx::ModelProto proto;
  const bool is_parsed = proto.ParseFromArray(onnx.data(), static_cast<int>(onnx.size()));
  onnx::GraphProto& graph = *proto.mutable_graph();
  // Older files list their weights among the inputs.
  const auto input = std::find_if(graph.input().begin(), graph.input().end(), [&](const onnx::ValueInfoProto& each) {
    return std::none_of(graph.initializer().begin(), graph.initializer().end(),
                        [&](const onnx::TensorProto& weight) { return weight.name() == each.name(); });
  });
  if (!is_parsed || graph.output_size() == 0 || input == graph.input().end())
    return Error{ErrorCode::kInternal, "the trained model does not parse"};
  const auto count = static_cast<std::int64_t>(width);
  const bool scores = target.kind == TargetKind::kInput;
  GraphTail tail(graph);
  std::string last = tail.node("Flatten", "result/rows", {graph.output(0).name()});
  if (scores) {
    last = tail.node("Sub", "result/error", {last, tail.node("Flatten", "result/input", {input->name()})});
    last = tail.node("Mul", "result/square", {last, last});
    // A product, because ReduceMean takes its axes differently from one opset to the next.
    const auto share = [&](std::size_t) { return 1 / static_cast<float>(width); };
    last = tail.node("MatMul", "score", {last, tail.constant("result/shares", {count, 1}, share)});
  } else {
    last = tail.node("Mul", "result/scaled",
                     {last, tail.constant("result/std", {count}, [&](std::size_t i) { return target.std_at(i); })});
    last = tail.node("Add", "values",
                     {last, tail.constant("result/mean", {count}, [&](std::size_t i) { return target.mean_at(i); })});
  }
  graph.clear_output();
  onnx::ValueInfoProto& output = *graph.add_output();
  output.set_name(last);
  auto& type = *output.mutable_type()->mutable_tensor_type();
  type.set_elem_type(onnx::TensorProto::FLOAT);
  const onnx::TensorShapeProto& given = input->type().tensor_type().shape();
  auto& batch = *type.mutable_shape()->add_dim();
  if (given.dim_size() > 0) batch = given.dim(0);
  type.mutable_shape()->add_dim()->set_dim_value(scores ? 1 : count);
  return proto.SerializeAsString();
}

}  // namespace tideline::train
