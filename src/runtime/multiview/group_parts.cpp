#include "runtime/multiview/group_parts.h"

#include <algorithm>
#include <numeric>
#include <unordered_map>
#include <unordered_set>
#include <utility>

#include <fmt/format.h>
#include <onnx/onnx_pb.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "models/engine/zero_feature.h"
#include "models/model/onnx_nodes.h"
#include "runtime/multiview/zero_features.h"

namespace tideline {
namespace {

Error group_error(std::string message) { return Error{ErrorCode::kInvalidArgument, std::move(message)}; }

std::string of_device(std::size_t device, std::string_view part) { return fmt::format("device{}.{}", device + 1, part); }

std::int64_t numbers_of(const TensorSpec& spec) {
  return std::accumulate(spec.shape.begin(), spec.shape.end(), std::int64_t{1}, std::multiplies<>());
}

std::vector<float> bit_values() { return {1, 2, 4, 8, 16, 32, 64, 128}; }

// Before opset 10 the range of a Slice is in its attributes.
bool has_slice_inputs(const onnx::ModelProto& model) {
  return std::ranges::any_of(model.opset_import(), [](const onnx::OperatorSetIdProto& opset) {
    return (opset.domain().empty() || opset.domain() == "ai.onnx") && opset.version() >= 10;
  });
}

// Adds nodes to the end of a part, or to its beginning.
class Nodes {
 public:
  explicit Nodes(onnx::ModelProto& model) : graph_(*model.mutable_graph()), has_slice_inputs_(has_slice_inputs(model)) {}

  std::string add(const char* type, const std::vector<std::string>& inputs, std::string output = "") {
    if (output.empty()) output = fmt::format("tideline/bits/{}", next_++);
    *added_.Add() = make_node(type, inputs, output);
    return output;
  }
  std::string cast(const std::string& x, DType to, std::string output = "") {
    std::string made = add("Cast", {x}, std::move(output));
    set("to", static_cast<std::int64_t>(to));
    return made;
  }
  std::string reshape(const std::string& x, const std::vector<std::int64_t>& shape, std::string output = "") {
    return add("Reshape", {x, integers(shape)}, std::move(output));
  }
  // Numbers [first, last) of a row [1, n].
  std::string slice(const std::string& x, std::int64_t first, std::int64_t last) {
    if (has_slice_inputs_) return add("Slice", {x, integers({first}), integers({last}), integers({1})});
    std::string made = add("Slice", {x});
    set_attribute(*added_.rbegin(), "starts", std::vector<std::int64_t>{first});
    set_attribute(*added_.rbegin(), "ends", std::vector<std::int64_t>{last});
    set_attribute(*added_.rbegin(), "axes", std::vector<std::int64_t>{1});
    return made;
  }
  std::string numbers(const std::vector<float>& values, const std::vector<std::int64_t>& shape) {
    onnx::TensorProto& tensor = constant(onnx::TensorProto::FLOAT, shape);
    for (const float value : values) tensor.add_float_data(value);
    return tensor.name();
  }
  void set(const char* name, std::int64_t value) { set_attribute(*added_.rbegin(), name, value); }
  void append() {
    for (onnx::NodeProto& node : added_) graph_.add_node()->Swap(&node);
  }
  void put_in_front() {
    for (onnx::NodeProto& node : *graph_.mutable_node()) added_.Add()->Swap(&node);
    graph_.mutable_node()->Swap(&added_);
  }

 private:
  onnx::TensorProto& constant(onnx::TensorProto::DataType type, const std::vector<std::int64_t>& shape) {
    onnx::TensorProto& tensor = *graph_.add_initializer();
    tensor.set_name(fmt::format("tideline/bits/{}", next_++));
    tensor.set_data_type(type);
    for (const std::int64_t dim : shape) tensor.add_dims(dim);
    return tensor;
  }
  std::string integers(const std::vector<std::int64_t>& values) {
    onnx::TensorProto& tensor = constant(onnx::TensorProto::INT64, {static_cast<std::int64_t>(values.size())});
    for (const std::int64_t value : values) tensor.add_int64_data(value);
    return tensor.name();
  }

  onnx::GraphProto& graph_;
  bool has_slice_inputs_;
  google::protobuf::RepeatedPtrField<onnx::NodeProto> added_;
  int next_ = 0;
};

class Group {
 public:
  Group(const Model& model, onnx::ModelProto proto, Engine& engine)
      : engine_(engine), graph_(model.graph()), proto_(std::move(proto)) {
    for (const GraphTensor& tensor : graph_.tensors) tensors_[tensor.spec.name] = &tensor;
    for (const onnx::NodeProto& node : proto_.graph().node())
      for (const std::string& output : node.output()) made_by_[output] = &node;
  }

  Result<GroupParts> take_apart() {
    GroupParts parts;
    TIDELINE_TRY(parts.present, tensor("present"));
    while (tensors_.contains(of_device(parts.devices.size(), "picture"))) {
      TIDELINE_TRY(GroupDevice device, take_device(parts.devices.size()));
      parts.devices.push_back(std::move(device));
    }
    if (parts.devices.empty()) TIDELINE_CHECK_OK(tensor(of_device(0, "picture")));
    const auto devices = static_cast<std::int64_t>(parts.devices.size());
    if (parts.present.dtype != DType::kFloat32 || numbers_of(parts.present) != devices)
      return group_error(fmt::format("'present' is {}; expected one float32 value for each of the {} devices",
                                     describe(parts.present), devices));
    TIDELINE_CHECK_OK(find_outputs(parts));
    std::vector<std::string> scores{"present"}, features{"present"}, pictures{"present"};
    for (std::size_t i = 0; i < parts.devices.size(); ++i) {
      scores.push_back(of_device(i, "scores"));
      features.push_back(of_device(i, "features"));
      pictures.push_back(of_device(i, "picture"));
    }
    TIDELINE_TRY(onnx::ModelProto local, between(scores, {parts.local_output}));
    parts.local = local.SerializeAsString();
    TIDELINE_CHECK_OK(tie(std::move(local), parts));
    TIDELINE_TRY(onnx::ModelProto behind, between(features, parts.outputs_behind));
    unpack(parts.devices, behind);
    parts.behind = behind.SerializeAsString();
    std::vector<std::string> all{parts.local_output};
    all.insert(all.end(), parts.outputs_behind.begin(), parts.outputs_behind.end());
    TIDELINE_TRY(const onnx::ModelProto whole, between(pictures, all));
    parts.whole = whole.SerializeAsString();
    std::vector<std::string> own{"present"};
    for (const TensorId id : graph_.inputs) own.push_back(graph_.tensor(id).spec.name);
    all.insert(all.begin(), scores.begin() + 1, scores.end());
    TIDELINE_TRY(const onnx::ModelProto masked, between(own, all));
    parts.masked = masked.SerializeAsString();
    return parts;
  }

 private:
  Result<TensorSpec> tensor(const std::string& name) const {
    const auto found = tensors_.find(name);
    if (found == tensors_.end())
      return group_error(fmt::format("'{}' is not a multi-view model: it has no tensor '{}' (docs/guides/parallel.md)",
                                     printable(graph_.name), name));
    const GraphTensor& known = *found->second;
    return TensorSpec{name, known.spec.dtype, known.is_measured ? known.measured_shape : known.spec.shape};
  }

  Result<GroupDevice> take_device(std::size_t i) const {
    GroupDevice device;
    TIDELINE_TRY(device.picture, tensor(of_device(i, "picture")));
    TIDELINE_TRY(device.scores, tensor(of_device(i, "scores")));
    TIDELINE_TRY(const TensorSpec features, tensor(of_device(i, "features")));
    const auto made = made_by_.find(features.name);
    if (made == made_by_.end() || made->second->op_type() != "Sign")
      return group_error(fmt::format("'{}' is not produced by Sign: features are sent as one bit each", features.name));
    if (device.scores.dtype != DType::kFloat32 || features.dtype != DType::kFloat32)
      return group_error(fmt::format("'{}' and '{}' must be float32", device.scores.name, features.name));
    TIDELINE_TRY(onnx::ModelProto part, between({device.picture.name}, {device.scores.name, features.name}));
    TIDELINE_TRY(device.has_zeros,
                 may_have_zeros(engine_, graph_, *tensors_.at(features.name), part.SerializeAsString(), device.picture));
    const std::int64_t bytes = (numbers_of(features) * (device.has_zeros ? 2 : 1) + 7) / 8;
    device.bits = {of_device(i, "bits"), DType::kUint8, {1, bytes}};
    pack(features, device, part);
    device.onnx = part.SerializeAsString();
    return device;
  }

  // Which of the model's outputs need only scores, and which need features.
  Status find_outputs(GroupParts& parts) const {
    std::unordered_set<std::string> features;
    for (std::size_t i = 0; i < parts.devices.size(); ++i) features.insert(of_device(i, "features"));
    std::unordered_set<std::string> ends = features;
    for (std::size_t i = 0; i < parts.devices.size(); ++i) ends.insert(of_device(i, "scores"));
    std::string skipped_answer;  // comes after all outputs that a group can compute
    for (const TensorId id : graph_.outputs) {
      const std::string& output = graph_.tensor(id).spec.name;
      const std::unordered_set<std::string> read = reached(output, ends);
      const auto is_read = [&](const std::string& name) { return read.contains(name); };
      const bool is_behind = std::any_of(features.begin(), features.end(), is_read);
      if (!read.contains("present")) {
        // The scores of a single device are an output for training.
        if (is_behind || std::count_if(ends.begin(), ends.end(), is_read) != 1) skipped_answer = output;
        continue;
      }
      if (is_behind) skipped_answer.clear();
      if (is_behind)
        parts.outputs_behind.push_back(output);
      else if (parts.local_output.empty())
        parts.local_output = output;
      else
        return group_error(fmt::format("'{}' and '{}' both depend only on scores; at most one output may",
                                       printable(parts.local_output), printable(output)));
    }
    if (!skipped_answer.empty())
      return group_error(
          fmt::format("the model's output '{}' does not read 'present', so it cannot ignore a missing device: multiply each "
                      "device's features by its entry of 'present' (docs/guides/parallel.md)",
                      printable(skipped_answer)));
    if (parts.local_output.empty()) return group_error("no output is computed from the devices' scores and 'present'");
    if (parts.outputs_behind.empty()) return group_error("no output is computed from the devices' features and 'present'");
    return {};
  }

  // What `output` is made of, as far as `ends` and "present".
  std::unordered_set<std::string> reached(const std::string& output, const std::unordered_set<std::string>& ends) const {
    std::unordered_set<std::string> seen;
    std::vector<std::string> open{output};
    while (!open.empty()) {
      const std::string name = std::move(open.back());
      open.pop_back();
      if (name.empty() || !seen.insert(name).second || ends.contains(name) || name == "present") continue;
      if (const auto made = made_by_.find(name); made != made_by_.end())
        open.insert(open.end(), made->second->input().begin(), made->second->input().end());
    }
    return seen;
  }

  // The model from these tensors to those.
  Result<onnx::ModelProto> between(const std::vector<std::string>& inputs, const std::vector<std::string>& outputs) const {
    onnx::ModelProto part;
    part.set_ir_version(proto_.ir_version());
    part.set_producer_name("tideline");
    *part.mutable_opset_import() = proto_.opset_import();
    onnx::GraphProto& graph = *part.mutable_graph();
    graph.set_name(proto_.graph().name());
    const std::unordered_set<std::string> ends(inputs.begin(), inputs.end());
    std::unordered_set<std::string> read;
    for (const std::string& output : outputs) read.merge(reached(output, ends));
    for (const onnx::ValueInfoProto& input : proto_.graph().input())
      if (read.contains(input.name()) && !ends.contains(input.name()))
        return group_error(fmt::format("'{}' also needs the model's input '{}', and not only '{}'", printable(outputs.front()),
                                       printable(input.name()), fmt::join(inputs, "', '")));
    for (const onnx::NodeProto& node : proto_.graph().node()) {
      const bool is_read = std::any_of(node.output().begin(), node.output().end(), [&](const std::string& output) {
        return !output.empty() && read.contains(output) && !ends.contains(output);
      });
      if (is_read) *graph.add_node() = node;
    }
    for (const onnx::TensorProto& weight : proto_.graph().initializer())
      if (read.contains(weight.name())) *graph.add_initializer() = weight;
    for (const std::string& input : inputs) {
      TIDELINE_TRY(const TensorSpec spec, tensor(input));
      declare_tensor(*graph.add_input(), spec);
    }
    for (const std::string& output : outputs) {
      TIDELINE_TRY(const TensorSpec spec, tensor(output));
      declare_tensor(*graph.add_output(), spec);
    }
    return part;
  }

  Status tie(onnx::ModelProto local, GroupParts& parts) const {
    TIDELINE_TRY(const TensorSpec exit, tensor(parts.local_output));
    const std::int64_t classes = numbers_of(exit);
    const TensorSpec tied{"tideline/tied", exit.dtype, {1, 2 * classes}};
    onnx::GraphProto& graph = *local.mutable_graph();
    Nodes doubling(local);
    const std::string row = doubling.reshape(exit.name, {1, classes});
    doubling.add("Concat", {row, row}, tied.name);
    doubling.set("axis", 1);
    doubling.append();
    graph.clear_output();
    declare_tensor(*graph.add_output(), tied);
    parts.tied = local.SerializeAsString();
    graph.Clear();
    graph.set_name(proto_.graph().name());
    Nodes halving(local);
    halving.reshape(halving.slice(tied.name, 0, classes), exit.shape, exit.name);
    halving.append();
    declare_tensor(*graph.add_input(), tied);
    declare_tensor(*graph.add_output(), exit);
    parts.untied = local.SerializeAsString();
    return {};
  }

  // The values of a byte's bits, [8, 1]. A request fails here if a feature is neither -1 nor 1 (kZeroFeatureIndex).
  static std::string checked_bit_values(Nodes& nodes, const std::string& features) {
    const std::string is_binary = nodes.add("Greater", {nodes.add("Abs", {features}), nodes.numbers({0.5F}, {1})});
    const std::string all_binary = nodes.add("ReduceMin", {nodes.cast(is_binary, DType::kFloat32)});
    nodes.set("keepdims", 0);
    const std::string has_zero = nodes.add("Sub", {nodes.numbers({1}, {}), all_binary});
    const std::string index = nodes.add("Mul", {has_zero, nodes.numbers({static_cast<float>(kZeroFeatureIndex)}, {})});
    return nodes.add("Gather", {nodes.numbers(bit_values(), {1, 8, 1}), nodes.cast(index, DType::kInt64)});
  }

  static void pack(const TensorSpec& features, const GroupDevice& device, onnx::ModelProto& part) {
    const TensorSpec& bits = device.bits;
    onnx::GraphProto& graph = *part.mutable_graph();
    Nodes nodes(part);
    const std::int64_t count = numbers_of(features), bytes = bits.shape.back();
    std::string x = nodes.cast(nodes.add("Greater", {features.name, nodes.numbers({-0.5F}, {1})}), DType::kFloat32);
    x = nodes.reshape(x, {1, count});
    if (device.has_zeros) {
      x = nodes.add("Concat", {x, nodes.reshape(nodes.add("Abs", {features.name}), {1, count})});
      nodes.set("axis", 1);
    }
    if (const std::int64_t missing = 8 * bytes - count * (device.has_zeros ? 2 : 1); missing > 0) {
      x = nodes.add("Concat", {x, nodes.numbers(std::vector<float>(static_cast<std::size_t>(missing), 0), {1, missing})});
      nodes.set("axis", 1);
    }
    const std::string values = device.has_zeros ? nodes.numbers(bit_values(), {8, 1}) : checked_bit_values(nodes, features.name);
    x = nodes.add("MatMul", {nodes.reshape(x, {bytes, 8}), values});
    nodes.cast(nodes.reshape(x, {1, bytes}), DType::kUint8, bits.name);
    nodes.append();
    declare_tensor(*graph.mutable_output(1), bits);
    graph.mutable_output(1)->mutable_type()->mutable_tensor_type()->set_elem_type(onnx::TensorProto::UINT8);
  }

  // In place of the features of each device the bits of all.
  void unpack(const std::vector<GroupDevice>& devices, onnx::ModelProto& part) const {
    onnx::GraphProto& graph = *part.mutable_graph();
    Nodes nodes(part);
    std::int64_t bytes = 0;
    for (const GroupDevice& device : devices) bytes += device.bits.shape.back();
    // floor(byte / 2^k) is odd where bit k is set.
    std::string x = nodes.reshape(nodes.cast(kGroupBits, DType::kFloat32), {bytes, 1});
    x = nodes.add("Floor",
                  {nodes.add("Mul", {x, nodes.numbers({1, 0.5, 0.25, 0.125, 0.0625, 0.03125, 0.015625, 0.0078125}, {1, 8})})});
    const std::string half = nodes.numbers({0.5F}, {1}), two = nodes.numbers({2}, {1});
    const std::string even = nodes.add("Mul", {nodes.add("Floor", {nodes.add("Mul", {x, half})}), two});
    x = nodes.add("Mul", {nodes.add("Sub", {nodes.add("Sub", {x, even}), half}), two});
    x = nodes.reshape(x, {1, 8 * bytes});
    std::int64_t first = 0;
    for (std::size_t i = 0; i < devices.size(); ++i) {
      const GraphTensor& features = *tensors_.at(of_device(i, "features"));
      const std::vector<std::int64_t>& shape = features.is_measured ? features.measured_shape : features.spec.shape;
      const std::int64_t count = numbers_of({"", DType::kFloat32, shape});
      std::string values = nodes.slice(x, first, first + count);
      if (devices[i].has_zeros)
        values = nodes.add("Mul", {values, nodes.add("Relu", {nodes.slice(x, first + count, first + 2 * count)})});
      nodes.reshape(values, shape, features.spec.name);
      first += 8 * devices[i].bits.shape.back();
    }
    nodes.put_in_front();
    graph.clear_input();
    declare_tensor(*graph.add_input(), {kGroupBits, DType::kUint8, {1, bytes}});
    declare_tensor(*graph.add_input(), *tensor("present"));
  }

  Engine& engine_;
  const Graph& graph_;
  onnx::ModelProto proto_;
  std::unordered_map<std::string, const GraphTensor*> tensors_;
  std::unordered_map<std::string, const onnx::NodeProto*> made_by_;
};

}  // namespace

Result<GroupParts> take_apart(const Model& model, Engine& engine) {
  TIDELINE_TRY(const std::string onnx, model.onnx_bytes());
  onnx::ModelProto proto;
  if (!proto.ParseFromString(onnx)) return Error{ErrorCode::kInternal, "the checked form of the model does not parse"};
  return Group(model, std::move(proto), engine).take_apart();
}

}  // namespace tideline
