#include "models/model/find_label.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstring>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <utility>

#include "core/base/limits.h"
#include "models/model/graph_build.h"
#include "models/model/node_attributes.h"

namespace tideline {
namespace {

bool has_type(const onnx::NodeProto* node, std::initializer_list<std::string_view> types) {
  return node != nullptr && node->input_size() > 0 && std::ranges::find(types, node->op_type()) != types.end();
}

bool keeps_values(const onnx::NodeProto* node) {
  return has_type(node, {"Identity", "Cast", "Reshape", "Flatten", "Squeeze", "Unsqueeze"}) ||
         (has_type(node, {"Concat"}) && node->input_size() == 1);
}

bool keeps_order(const onnx::NodeProto* node) {
  return keeps_values(node) || has_type(node, {"Softmax", "LogSoftmax", "Sigmoid", "Normalizer", "ZipMap"});
}

std::vector<std::string> class_attribute(const onnx::NodeProto& node) {
  std::vector<std::string> classes;
  if (node.domain() != "ai.onnx.ml") return classes;
  for (const onnx::AttributeProto& attribute : node.attribute()) {
    if (!attribute.name().starts_with("classlabels_") || !classes.empty()) continue;
    classes.assign(attribute.strings().begin(), attribute.strings().end());
    for (const std::int64_t number : attribute.ints()) classes.push_back(std::to_string(number));
  }
  return classes;
}

// Empty unless all are whole numbers.
template <class Number>
std::vector<std::string> decimals_of(const onnx::TensorProto& tensor, const auto& list) {
  // Above it a double skips integers.
  constexpr double kExactMax = 0x1p53;
  std::vector<Number> numbers(list.begin(), list.end());
  if (tensor.raw_data().size() >= sizeof(Number)) {
    numbers.resize(tensor.raw_data().size() / sizeof(Number));
    std::memcpy(numbers.data(), tensor.raw_data().data(), numbers.size() * sizeof(Number));
  }
  std::vector<std::string> decimals;
  for (const Number number : numbers) {
    if constexpr (std::is_floating_point_v<Number>) {
      if (number != std::floor(number) || std::abs(static_cast<double>(number)) > kExactMax) return {};
    }
    decimals.push_back(std::to_string(static_cast<std::int64_t>(number)));
  }
  return decimals;
}

std::vector<std::string> class_table(const onnx::TensorProto& tensor) {
  if (tensor.dims_size() != 1 || std::cmp_greater(tensor.dims(0), limits::kLabelsMax)) return {};
  switch (tensor.data_type()) {
    case onnx::TensorProto::STRING: return {tensor.string_data().begin(), tensor.string_data().end()};
    case onnx::TensorProto::INT32: return decimals_of<std::int32_t>(tensor, tensor.int32_data());
    case onnx::TensorProto::INT64: return decimals_of<std::int64_t>(tensor, tensor.int64_data());
    case onnx::TensorProto::FLOAT: return decimals_of<float>(tensor, tensor.float_data());
    case onnx::TensorProto::DOUBLE: return decimals_of<double>(tensor, tensor.double_data());
    default: return {};
  }
}

bool is_label_type(const TensorSpec& spec) {
  const bool is_column = spec.shape.size() < 2 || (spec.shape.size() == 2 && spec.shape[1] <= 1);
  return is_column && (spec.dtype == DType::kInt64 || spec.dtype == DType::kInt32 || spec.dtype == DType::kBool ||
                       spec.dtype == DType::kString);
}

bool has_usable_classes(const OwnLabel& label) {
  const auto is_usable = [&](const std::string& name) {
    std::int64_t number = 0;
    const auto [end, error] = std::from_chars(name.data(), name.data() + name.size(), number);
    return label.is_text ? name.size() <= limits::kLabelBytesMax : error == std::errc() && end == name.data() + name.size();
  };
  const std::vector<std::string>& classes = label.classes;
  return classes.size() >= 2 && classes.size() <= limits::kLabelsMax && std::ranges::all_of(classes, is_usable) &&
         std::unordered_set<std::string_view>(classes.begin(), classes.end()).size() == classes.size();
}

class LabelFinder {
 public:
  explicit LabelFinder(const onnx::GraphProto& graph) : graph_(graph) {
    for (const onnx::NodeProto& node : graph.node())
      for (const std::string& name : node.output())
        if (!name.empty()) producers_[name] = &node;
  }

  std::optional<OwnLabel> label_in(const TensorSpec& output) const {
    OwnLabel label{.output = output.name, .is_text = output.dtype == DType::kString};
    const onnx::NodeProto* decision = producer_of(behind(output.name, keeps_values));
    const bool is_looked_up = has_type(decision, {"ArrayFeatureExtractor", "Gather"}) && decision->input_size() == 2;
    if (is_looked_up) {
      if (const onnx::TensorProto* table = constant(decision->input(0))) label.classes = class_table(*table);
      decision = producer_of(behind(decision->input(1), keeps_values));
    } else if (decision != nullptr) {
      label.classes = class_attribute(*decision);
    }
    const std::string basis = basis_of(decision);
    label.is_index = !is_looked_up && !basis.empty() && has_type(decision, {"ArgMax", "ArgMin"});
    if (label.classes.empty() && !label.is_index) label.classes = zipped_classes();
    find_scores(basis, label);
    label.is_top_score = has_type(decision, {"ArgMax", "LinearClassifier", "TreeEnsembleClassifier"}) && !label.scores.empty() &&
                         behind(label.scores, keeps_order) == basis;
    return has_usable_classes(label) ? std::optional(std::move(label)) : std::nullopt;
  }

 private:
  const onnx::NodeProto* producer_of(const std::string& name) const {
    const auto found = producers_.find(name);
    return found == producers_.end() ? nullptr : found->second;
  }

  // Nodes are in topological order, so the walk ends.
  std::string behind(std::string name, bool (*passes)(const onnx::NodeProto*)) const {
    while (passes(producer_of(name))) name = producer_of(name)->input(0);
    return name;
  }

  const onnx::TensorProto* constant(const std::string& read) const {
    const std::string name = behind(read, keeps_values);
    for (const onnx::TensorProto& tensor : graph_.initializer())
      if (tensor.name() == name) return &tensor;
    const onnx::NodeProto* const node = producer_of(name);
    const auto* const value = node != nullptr && node->op_type() == "Constant" ? find_attribute(*node, "value") : nullptr;
    return value != nullptr ? &value->t() : nullptr;
  }

  std::vector<std::string> zipped_classes() const {
    for (const onnx::NodeProto& node : graph_.node())
      if (node.op_type() == "ZipMap") return class_attribute(node);
    return {};
  }

  // The scores by which `decision` chooses a class for each row; empty where it is no known op.
  std::string basis_of(const onnx::NodeProto* decision) const {
    if (has_type(decision, {"ArgMax", "ArgMin"})) {
      const std::int64_t axis = integer_attribute(*decision, "axis", 0);
      return axis == 1 || axis == -1 ? behind(decision->input(0), keeps_order) : "";
    }
    const bool is_classifier = has_type(decision, {"LinearClassifier", "TreeEnsembleClassifier", "SVMClassifier"});
    return is_classifier && decision->output_size() == 2 ? decision->output(1) : "";
  }

  // Another head of the model may have as many classes, so scores must be computed from `basis`. Without one only a ZipMap shows
  // whose they are.
  void find_scores(const std::string& basis, OwnLabel& label) const {
    std::unordered_set<std::string_view> derived;
    if (!basis.empty()) derived.insert(basis);
    for (const onnx::NodeProto& node : graph_.node())
      if (std::ranges::any_of(node.input(), [&](const std::string& name) { return !name.empty() && derived.contains(name); }))
        derived.insert(node.output().begin(), node.output().end());
    for (const onnx::ValueInfoProto& output : graph_.output()) {
      const TensorSpec spec = spec_of(output);
      const bool is_zipped = has_type(producer_of(spec.name), {"ZipMap"});
      if (basis.empty() ? !is_zipped : !derived.contains(spec.name)) continue;
      const bool is_real = spec.dtype == DType::kFloat32 || spec.dtype == DType::kFloat16 || spec.dtype == DType::kFloat64;
      if (!is_zipped && (!is_real || (has_rank(spec.shape) && spec.shape.size() != 2))) continue;
      const std::int64_t width = spec.shape.size() == 2 ? spec.shape[1] : kUnknownDim;
      if (label.is_index && std::cmp_less_equal(width, limits::kLabelsMax))
        for (std::int64_t i = std::ssize(label.classes); i < width; ++i) label.classes.push_back(std::to_string(i));
      if (width != kUnknownDim && width != std::ssize(label.classes)) continue;
      label.scores = spec.name;
      return;
    }
  }

  const onnx::GraphProto& graph_;
  std::unordered_map<std::string_view, const onnx::NodeProto*> producers_;
};

}  // namespace

std::optional<OwnLabel> find_own_label(const onnx::GraphProto& graph) {
  // Each candidate costs a pass over the graph.
  constexpr int kCandidatesMax = 8;
  int candidates = 0;
  for (const onnx::ValueInfoProto& output : graph.output()) {
    const TensorSpec spec = spec_of(output);
    if (!is_label_type(spec) || ++candidates > kCandidatesMax) continue;
    if (auto label = LabelFinder(graph).label_in(spec)) return label;
  }
  return std::nullopt;
}

std::vector<std::string> listed_classes(const onnx::GraphProto& graph) {
  for (int node = graph.node_size() - 1; node >= 0; --node)
    if (std::vector<std::string> classes = class_attribute(graph.node(node)); !classes.empty()) return classes;
  return {};
}

}  // namespace tideline
