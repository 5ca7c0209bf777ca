#include "models/batch/open_batch.h"

#include <algorithm>
#include <cstring>
#include <functional>
#include <map>
#include <numeric>
#include <span>
#include <vector>

#include "core/tensor/tensor.h"
#include "models/model/node_attributes.h"
#include "models/model/onnx_nodes.h"

namespace tideline {
namespace {

using Dims = std::vector<std::int64_t>;

constexpr std::int64_t kNoAxis = -1;
// Of LSTM, GRU and RNN.
constexpr int kLengthsInput = 4, kFirstStateInput = 5, kLastStateInput = 6;

bool is_op(const onnx::NodeProto& node, std::initializer_list<std::string_view> types) {
  return std::ranges::find(types, node.op_type()) != types.end();
}

// Without steps such as Sign or Floor, behind which a rounding difference would not stay small.
bool is_elementwise(const onnx::NodeProto& node) {
  return is_op(node, {"Abs",        "Add",      "Clip",      "Cos",     "Div", "Elu",      "Erf",  "Exp", "Gelu", "HardSigmoid",
                      "HardSwish",  "Identity", "LeakyRelu", "Log",     "Max", "Min",      "Mul",  "Neg", "Pow",  "PRelu",
                      "Reciprocal", "Relu",     "Selu",      "Sigmoid", "Sin", "Softplus", "Sqrt", "Sub", "Sum",  "Tanh"});
}
bool is_reshape(const onnx::NodeProto& node) { return is_op(node, {"Flatten", "Reshape", "Squeeze", "Unsqueeze"}); }
bool is_recurrent(const onnx::NodeProto& node) { return is_op(node, {"GRU", "LSTM", "RNN"}); }

// A tensor that depends on the input.
struct Batched {
  Dims shape;
  std::int64_t axis = 0;  // of the batch; its size in `shape` is 1
  std::int64_t rank() const { return std::ssize(shape); }
  std::int64_t resolve(std::int64_t other) const { return other < 0 ? other + rank() : other; }
};

// The axis of size 1 with as many elements before it as the batch axis had.
std::int64_t reshaped_axis(const Batched& in, const Dims& out) {
  const std::int64_t before = std::reduce(in.shape.begin(), in.shape.begin() + in.axis, std::int64_t{1}, std::multiplies());
  std::int64_t product = 1, axis = 0;
  for (const std::int64_t size : out) {
    if (product == before && size == 1) return axis;
    product *= size;
    ++axis;
  }
  return kNoAxis;
}

class BatchOpener {
 public:
  explicit BatchOpener(onnx::GraphProto& graph) : graph_(graph) {
    nodes_.Swap(graph.mutable_node());
    for (const onnx::TensorProto& tensor : graph.initializer()) constants_[tensor.name()] = &tensor;
    for (const auto* values : {&graph.input(), &graph.output(), &graph.value_info()})
      for (const onnx::ValueInfoProto& value : *values) {
        Dims shape;
        for (const auto& dim : value.type().tensor_type().shape().dim()) shape.push_back(dim.dim_value());
        const auto bytes = byte_size(DType::kFloat32, shape);
        if (value.type().tensor_type().elem_type() == onnx::TensorProto::FLOAT && bytes && *bytes > 0)
          shapes_[value.name()] = std::move(shape);
      }
  }

  bool open() {
    if (graph_.input_size() != 1 || !mark(graph_.input(0).name(), 0)) return false;
    if (!std::ranges::all_of(nodes_, [&](const onnx::NodeProto& node) { return add(node); })) return false;
    graph_.clear_value_info();
    for (auto* values : {graph_.mutable_input(), graph_.mutable_output()})
      for (onnx::ValueInfoProto& value : *values) {
        const Batched* const tensor = batched(value.name());
        onnx::TensorShapeProto& shape = *value.mutable_type()->mutable_tensor_type()->mutable_shape();
        if (tensor == nullptr || tensor->axis != 0 || shape.dim().empty()) return false;
        shape.mutable_dim(0)->set_dim_param("batch");
      }
    return true;
  }

 private:
  const Batched* batched(const std::string& name) const {
    const auto found = batched_.find(name);
    return found == batched_.end() ? nullptr : &found->second;
  }

  bool mark(const std::string& name, std::int64_t axis) {
    const Dims& shape = shapes_[name];
    return axis >= 0 && axis < std::ssize(shape) && shape[static_cast<std::size_t>(axis)] == 1 &&
           batched_.emplace(name, Batched{shape, axis}).second;
  }

  // The attribute `axes`, or the constant that later opsets have at that input. Empty: all axes, or unknown ones.
  Dims axes_of(const onnx::NodeProto& node, int input) const {
    if (const auto* const axes = find_attribute(node, "axes")) return {axes->ints().begin(), axes->ints().end()};
    const auto found = input < node.input_size() ? constants_.find(node.input(input)) : constants_.end();
    if (found == constants_.end() || found->second->data_type() != onnx::TensorProto::INT64) return {};
    const onnx::TensorProto& tensor = *found->second;
    Dims axes(tensor.raw_data().size() / sizeof(std::int64_t));
    if (axes.empty()) return {tensor.int64_data().begin(), tensor.int64_data().end()};
    std::memcpy(axes.data(), tensor.raw_data().data(), std::span(axes).size_bytes());
    return axes;
  }

  // Of ops that align the last axes of their inputs. `inner`: how many of those they combine.
  std::int64_t aligned_axis(const onnx::NodeProto& node, const Dims& out, std::int64_t inner) const {
    std::int64_t from_end = 0;
    for (const std::string& name : node.input()) {
      const Batched* const in = batched(name);
      if (in == nullptr) continue;
      if (in->rank() > std::ssize(out) || (from_end != 0 && from_end != in->rank() - in->axis)) return kNoAxis;
      from_end = in->rank() - in->axis;
    }
    return from_end > inner ? std::ssize(out) - from_end : kNoAxis;
  }

  // Of an op whose inputs after the first are constant.
  std::int64_t unary_axis(const onnx::NodeProto& node, const Batched& in, const Dims& out) const {
    const auto kept_if = [&](bool holds) { return holds ? in.axis : kNoAxis; };
    const auto avoids = [&](const Dims& axes) {
      return !axes.empty() && std::ranges::none_of(axes, [&](std::int64_t axis) { return in.resolve(axis) == in.axis; });
    };
    const auto own_axis = [&](std::int64_t fallback) { return in.resolve(integer_attribute(node, "axis", fallback)); };
    if (is_reshape(node)) return reshaped_axis(in, out);
    if (is_op(node, {"AveragePool", "BatchNormalization", "Conv", "ConvTranspose", "Gemm", "GlobalAveragePool", "GlobalMaxPool",
                     "InstanceNormalization", "MaxPool"}))
      return kept_if(in.axis == 0 && node.output_size() == 1 && integer_attribute(node, "transA", 0) == 0 &&
                     integer_attribute(node, "training_mode", 0) == 0);
    // These may span all axes from theirs on. The default is 1 or -1, by op and opset.
    if (is_op(node, {"LayerNormalization", "LogSoftmax", "Softmax"}))
      return kept_if(std::min(own_axis(1), own_axis(-1)) > in.axis);
    if (is_op(node, {"Slice"})) return kept_if(avoids(axes_of(node, 3)));
    if (is_op(node, {"Split"})) return kept_if(own_axis(0) != in.axis);
    if (is_op(node, {"Gather"}))
      return own_axis(0) < in.axis ? in.axis + std::ssize(out) - in.rank() : kept_if(own_axis(0) > in.axis);
    if (const auto* const order = find_attribute(node, "perm"); order != nullptr && is_op(node, {"Transpose"}))
      return std::find(order->ints().begin(), order->ints().end(), in.axis) - order->ints().begin();
    if (is_recurrent(node)) {
      const bool has_lengths = node.input_size() > kLengthsInput && !node.input(kLengthsInput).empty();
      return in.axis == 1 && !has_lengths && integer_attribute(node, "layout", 0) == 0 ? std::ssize(out) - 2 : kNoAxis;
    }
    const Dims axes = axes_of(node, 1);
    if (!is_op(node, {"ReduceL2", "ReduceMax", "ReduceMean", "ReduceMin", "ReduceSum"}) || !avoids(axes)) return kNoAxis;
    if (std::ssize(out) == in.rank()) return in.axis;
    return in.axis - std::ranges::count_if(axes, [&](std::int64_t axis) { return in.resolve(axis) < in.axis; });
  }

  // `count`: of its inputs that are batched.
  std::int64_t output_axis(const onnx::NodeProto& node, std::int64_t count, const Dims& out) const {
    // A Concat along the batch, or a constant that broadcasts it, gives a size above 1, which mark() refuses.
    if (is_elementwise(node) || (is_op(node, {"Concat"}) && count == node.input_size())) return aligned_axis(node, out, 0);
    const Batched* const only = count == 1 ? batched(node.input(0)) : nullptr;
    if (is_op(node, {"MatMul"})) return aligned_axis(node, out, only != nullptr ? 1 : 2);
    return only != nullptr ? unary_axis(node, *only, out) : kNoAxis;
  }

  // The engine refuses the graph if it has one of these names already.
  std::string new_name() { return "tideline.batch." + std::to_string(names_++); }

  std::string constant(const Dims& values) {
    std::string name = new_name();
    add_constant(graph_, name, values, {std::ssize(values)});
    return name;
  }

  // Each row starts from the same state.
  void expand_states(onnx::NodeProto& node) {
    const auto op = [&](const char* type, const std::vector<std::string>& inputs) {
      return add_node(graph_, type, inputs, new_name()).output(0);
    };
    for (int i = kFirstStateInput; i <= kLastStateInput && i < node.input_size(); ++i) {
      if (node.input(i).empty()) continue;
      const std::string rows = op("Mul", {op("Shape", {node.input(0)}), constant({0, 1, 0})});
      node.set_input(i, op("Expand", {node.input(i), op("Add", {rows, constant({1, 0, 1})})}));
    }
  }

  bool add(const onnx::NodeProto& node) {
    // A subgraph reads tensors that are not among the inputs, and all rows would share one random draw.
    if (!node.domain().empty() || node.output().empty() || node.op_type().starts_with("Random") ||
        is_op(node, {"Bernoulli", "Dropout", "If", "Loop", "Multinomial", "Scan", "SequenceMap"}))
      return false;
    if (const auto* const value = find_attribute(node, "value"); value != nullptr && is_op(node, {"Constant"}))
      constants_[node.output(0)] = &value->t();
    const auto count = std::ranges::count_if(node.input(), [&](const std::string& name) { return batched_.contains(name); });
    for (const std::string& name : node.output())
      if (count > 0 && !name.empty() && !mark(name, output_axis(node, count, shapes_[name]))) return false;
    onnx::NodeProto opened = node;
    if (count > 0 && is_recurrent(node)) expand_states(opened);
    if (const Batched* const out = batched(node.output(0)); count > 0 && out != nullptr && is_reshape(node)) {
      Dims target = out->shape;
      target[static_cast<std::size_t>(out->axis)] = -1;
      opened = make_node("Reshape", {node.input(0), constant(target)}, node.output(0));
      opened.set_name(node.name());
    }
    *graph_.add_node() = std::move(opened);
    return true;
  }

  onnx::GraphProto& graph_;
  google::protobuf::RepeatedPtrField<onnx::NodeProto> nodes_;  // the graph's original ones
  std::map<std::string, const onnx::TensorProto*> constants_;
  std::map<std::string, Dims> shapes_;  // of float32 tensors; empty: unknown
  std::map<std::string, Batched> batched_;
  std::size_t names_ = 0;
};

}  // namespace

std::optional<std::string> with_open_batch(std::string_view onnx) {
  onnx::ModelProto model;
  if (!model.ParseFromArray(onnx.data(), static_cast<int>(onnx.size())) || !model.functions().empty() ||
      !BatchOpener(*model.mutable_graph()).open())
    return std::nullopt;
  return model.SerializeAsString();
}

}  // namespace tideline
