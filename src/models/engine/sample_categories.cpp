#include "models/engine/sample_categories.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <numeric>
#include <optional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "models/model/model_impl.h"
#include "models/model/node_attributes.h"

namespace tideline {
namespace {

// Wider tensors are no tables, and are not followed.
constexpr std::size_t kColumnsMax = 4096;
constexpr std::int64_t kOtherInput = -1;

// For each column of a tensor, the input's column that it holds, or kOtherInput.
using Columns = std::vector<std::int64_t>;

std::optional<std::string> first_category(const onnx::NodeProto& node, bool is_text) {
  if (!is_text && (node.op_type() != "OneHotEncoder" || integer_attribute(node, "zeros", 1) != 0)) return std::nullopt;
  for (const onnx::AttributeProto& attribute : node.attribute()) {
    if (attribute.name() == "cats_int64s" && attribute.ints_size() > 0) return std::to_string(attribute.ints(0));
    if ((attribute.name() == "cats_strings" || attribute.name() == "keys_strings") && attribute.strings_size() > 0)
      return attribute.strings(0);
  }
  return std::nullopt;
}

// Follows the columns of one input through the ops that select and join them.
class ColumnTracer {
 public:
  ColumnTracer(const Model& model, TensorId input) : is_text_(model.graph().tensor(input).spec.dtype == DType::kString) {
    for (const onnx::TensorProto& tensor : model.impl().proto.graph().initializer()) constants_[tensor.name()] = &tensor;
    for (const TensorId id : model.graph().inputs) {
      const TensorSpec& spec = model.graph().tensor(id).spec;
      if (column_count(spec) > kColumnsMax) continue;
      Columns& columns = known_[spec.name] = Columns(column_count(spec), kOtherInput);
      if (id == input) std::iota(columns.begin(), columns.end(), std::int64_t{0});
    }
  }

  // Nodes come in topological order.
  void follow(const onnx::NodeProto& node, std::map<std::size_t, std::string>& categories) {
    if (node.input_size() == 0 || node.output_size() == 0 || !known_.contains(node.input(0))) return;
    const Columns& read = known_.at(node.input(0));
    if (const auto category = first_category(node, is_text_)) {
      for (const std::int64_t column : read)
        if (column != kOtherInput) categories.emplace(static_cast<std::size_t>(column), *category);
    } else if (Columns made = output_of(node, read); !made.empty()) {
      known_[node.output(0)] = std::move(made);
    }
  }

 private:
  // Empty where the op changes the values.
  Columns output_of(const onnx::NodeProto& node, const Columns& read) const {
    constexpr std::array<std::string_view, 7> kKeeping{"Identity", "Cast",      "Reshape", "Flatten",
                                                       "Squeeze",  "Unsqueeze", "Imputer"};
    const std::string& type = node.op_type();
    const bool is_along_row = integer_attribute(node, "axis", 0) != 0;
    if (type == "Concat" && is_along_row) return joined(node);
    if (node.input_size() == 2 && (type == "ArrayFeatureExtractor" || (type == "Gather" && is_along_row)))
      return selected(read, node.input(1));
    return is_text_ || std::ranges::count(kKeeping, type) > 0 ? read : Columns();
  }

  Columns joined(const onnx::NodeProto& node) const {
    Columns all;
    for (const std::string& name : node.input()) {
      const auto part = known_.find(name);
      if (part == known_.end() || all.size() + part->second.size() > kColumnsMax) break;
      all.insert(all.end(), part->second.begin(), part->second.end());
    }
    return all;
  }

  Columns selected(const Columns& read, const std::string& name) const {
    const auto constant = constants_.find(name);
    if (constant == constants_.end() || constant->second->data_type() != onnx::TensorProto::INT64) return {};
    const onnx::TensorProto& tensor = *constant->second;
    const std::size_t raw_count = tensor.raw_data().size() / sizeof(std::int64_t);
    if (raw_count > kColumnsMax || std::cmp_greater(tensor.int64_data_size(), kColumnsMax)) return {};
    Columns indices(tensor.int64_data().begin(), tensor.int64_data().end());
    if (raw_count > 0) {
      indices.resize(raw_count);
      std::memcpy(indices.data(), tensor.raw_data().data(), raw_count * sizeof(std::int64_t));
    }
    for (std::int64_t& index : indices) {
      if (index < 0) index += std::ssize(read);
      index = index >= 0 && index < std::ssize(read) ? read[static_cast<std::size_t>(index)] : kOtherInput;
    }
    return indices;
  }

  const bool is_text_;
  std::unordered_map<std::string_view, const onnx::TensorProto*> constants_;
  std::unordered_map<std::string, Columns> known_;
};

}  // namespace

std::size_t column_count(const TensorSpec& spec) {
  return spec.shape.size() < 2 ? 1 : static_cast<std::size_t>(std::max<std::int64_t>(spec.shape.back(), 1));
}

std::map<std::size_t, std::string> sample_categories(const Model& model, TensorId input) {
  std::map<std::size_t, std::string> categories;
  ColumnTracer tracer(model, input);
  for (const onnx::NodeProto& node : model.impl().proto.graph().node()) tracer.follow(node, categories);
  return categories;
}

}  // namespace tideline
