#include "models/model/file_facts.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>
#include <unordered_map>

#include "models/model/model_impl.h"

namespace tideline {
namespace {

// NodeProto.metadata_props of newer files, which the classes of this build do not know.
constexpr int kNodeMetadata = 9;
// Every node names the modules around it; the outermost is in the first ones.
constexpr int kNodesAsked = 64;
// Of a picture: nobody normalises by more channels.
constexpr std::int64_t kChannelsMax = 4;
constexpr int kOpsFollowed = 24;

std::string module_in(std::string_view text) {
  for (const std::string_view library : {"torchvision.models.", "timm.models.", "transformers.models.", "ultralytics.nn."}) {
    const std::size_t at = text.find(library);
    if (at == std::string_view::npos) continue;
    const auto is_name = [](char c) {
      return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' || c == '.';
    };
    const auto end = std::find_if_not(text.begin() + static_cast<std::ptrdiff_t>(at), text.end(), is_name);
    return std::string(text.begin() + static_cast<std::ptrdiff_t>(at), end);
  }
  return {};
}

std::string module_of(const onnx::GraphProto& graph) {
  for (int i = 0; i < std::min(graph.node_size(), kNodesAsked); ++i) {
    const onnx::NodeProto& node = graph.node(i);
    const google::protobuf::UnknownFieldSet& fields = node.GetReflection()->GetUnknownFields(node);
    for (int k = 0; k < fields.field_count(); ++k) {
      const google::protobuf::UnknownField& field = fields.field(k);
      if (field.number() != kNodeMetadata || field.type() != google::protobuf::UnknownField::TYPE_LENGTH_DELIMITED) continue;
      if (std::string found = module_in(field.length_delimited()); !found.empty()) return found;
    }
  }
  return {};
}

// Small tensors of floats; nothing for any other.
std::optional<std::vector<double>> floats_of(const onnx::TensorProto& tensor) {
  std::int64_t count = 1;
  for (const std::int64_t dim : tensor.dims())
    count = dim < 0 || dim > kChannelsMax ? kChannelsMax + 1 : std::min(count * dim, kChannelsMax + 1);
  if (count < 1 || count > kChannelsMax) return std::nullopt;
  std::vector<double> values;
  const auto read = [&](auto zero, const auto& list) {
    if (!tensor.raw_data().empty()) {
      for (std::size_t at = 0; at + sizeof zero <= tensor.raw_data().size(); at += sizeof zero) {
        std::memcpy(&zero, tensor.raw_data().data() + at, sizeof zero);
        values.push_back(zero);
      }
    } else {
      values.assign(list.begin(), list.end());
    }
  };
  if (tensor.data_type() == onnx::TensorProto::FLOAT) read(0.0F, tensor.float_data());
  if (tensor.data_type() == onnx::TensorProto::DOUBLE) read(0.0, tensor.double_data());
  if (std::cmp_not_equal(values.size(), count)) return std::nullopt;
  return values;
}

bool is_one_of(const std::string& type, std::initializer_list<std::string_view> types) {
  return std::find(types.begin(), types.end(), type) != types.end();
}

class Following {
 public:
  explicit Following(const onnx::GraphProto& graph) {
    for (const onnx::TensorProto& tensor : graph.initializer()) weights_[tensor.name()] = &tensor;
    for (const onnx::NodeProto& node : graph.node()) {
      for (const std::string& name : node.output()) makers_[name] = &node;
      for (const std::string& name : node.input()) readers_[name].push_back(&node);
    }
  }

  std::optional<InputArithmetic> follow(std::string name) const {
    InputArithmetic all{.factor = {1}, .shift = {0}};
    bool found = false;
    for (int step = 0; step < kOpsFollowed; ++step) {
      const onnx::NodeProto* node = only_reader(name);
      if (node == nullptr || node->output_size() == 0) break;
      if (is_one_of(node->op_type(), {"Mul", "Div", "Sub", "Add"})) {
        if (!apply(*node, name, all)) break;
        found = true;
      } else if (!is_one_of(node->op_type(), {"Identity", "Cast", "Transpose", "Reshape", "Squeeze", "Unsqueeze", "Gather",
                                              "SplitToSequence", "SequenceAt", "Split"})) {
        break;
      }
      name = node->output(0);
    }
    return found ? std::optional(all) : std::nullopt;
  }

 private:
  // Ops that only ask for sizes do not count.
  const onnx::NodeProto* only_reader(const std::string& name) const {
    const auto readers = readers_.find(name);
    if (readers == readers_.end()) return nullptr;
    const onnx::NodeProto* found = nullptr;
    for (const onnx::NodeProto* node : readers->second) {
      if (node->op_type() == "Shape") continue;
      if (found != nullptr) return nullptr;
      found = node;
    }
    return found;
  }

  std::optional<std::vector<double>> constant(std::string name) const {
    for (int step = 0; step < kOpsFollowed; ++step) {
      if (const auto weight = weights_.find(name); weight != weights_.end()) return floats_of(*weight->second);
      const auto maker = makers_.find(name);
      if (maker == makers_.end()) return std::nullopt;
      const onnx::NodeProto& node = *maker->second;
      if (node.op_type() == "Constant") {
        for (const onnx::AttributeProto& attribute : node.attribute()) {
          if (attribute.has_t()) return floats_of(attribute.t());
          if (attribute.name() == "value_float") return std::vector<double>{attribute.f()};
        }
        return std::nullopt;
      }
      if (!is_one_of(node.op_type(), {"Identity", "Cast", "Reshape", "Squeeze", "Unsqueeze", "Expand"}) || node.input_size() == 0)
        return std::nullopt;
      name = node.input(0);
    }
    return std::nullopt;
  }

  // False where the other number is none that is known, or stands in front of a minus or a fraction.
  bool apply(const onnx::NodeProto& node, const std::string& name, InputArithmetic& all) const {
    if (node.input_size() != 2) return false;
    const bool is_first = node.input(0) == name;
    const std::string& type = node.op_type();
    if (!is_first && (type == "Sub" || type == "Div")) return false;
    const auto values = constant(node.input(is_first ? 1 : 0));
    if (!values) return false;
    const std::size_t count = std::max(values->size(), all.factor.size());
    if ((values->size() != 1 && values->size() != count) || (all.factor.size() != 1 && all.factor.size() != count)) return false;
    all.factor.resize(count, all.factor.front());
    all.shift.resize(count, all.shift.front());
    for (std::size_t i = 0; i < count; ++i) {
      const double value = (*values)[values->size() == 1 ? 0 : i];
      if (!std::isfinite(value) || (type == "Div" && value == 0)) return false;
      if (type == "Add") all.shift[i] += value;
      if (type == "Sub") all.shift[i] -= value;
      const double factor = type == "Mul" ? value : type == "Div" ? 1 / value : 1;
      all.factor[i] *= factor;
      all.shift[i] *= factor;
    }
    return true;
  }

  std::unordered_map<std::string, const onnx::TensorProto*> weights_;
  std::unordered_map<std::string, const onnx::NodeProto*> makers_;
  std::unordered_map<std::string, std::vector<const onnx::NodeProto*>> readers_;
};

}  // namespace

FileFacts file_facts(const Model& model) {
  const onnx::ModelProto& proto = model.impl().proto;
  FileFacts facts{.producer = proto.producer_name(), .classes = model.impl().classes, .module = module_of(proto.graph())};
  for (const onnx::StringStringEntryProto& entry : proto.metadata_props()) facts.metadata.emplace(entry.key(), entry.value());
  return facts;
}

std::optional<InputArithmetic> input_arithmetic(const Model& model, std::string_view input) {
  return Following(model.impl().proto.graph()).follow(std::string(input));
}

}  // namespace tideline
