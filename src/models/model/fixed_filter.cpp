#include "models/model/fixed_filter.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <set>
#include <vector>

#include "models/model/model_impl.h"
#include "models/model/stored_tensors.h"

namespace tideline {
namespace {

// Larger weights are not read, and count as learned.
constexpr Bytes kFixedFilterBytesMax = 1 << 20;
// A learned layer of bytes repeats its values too, but uses many of them.
constexpr std::size_t kFilterMagnitudesMax = 256, kByteFilterMagnitudesMax = 32;

// Also behind constant ops, such as a cast or a dequantisation. Null if it has none.
const GraphTensor* largest_weight_of(const Graph& graph, const Op& op) {
  const GraphTensor* largest = nullptr;
  std::set<TensorId> seen;
  for (std::vector<TensorId> pending = op.inputs; !pending.empty();) {
    const TensorId id = pending.back();
    pending.pop_back();
    const GraphTensor& tensor = graph.tensor(id);
    if (!tensor.is_constant || !seen.insert(id).second) continue;
    if (tensor.weight_elements > (largest != nullptr ? largest->weight_elements : 0)) largest = &tensor;
    if (tensor.producer != kNoOp)
      pending.insert(pending.end(), graph.op(tensor.producer).inputs.begin(), graph.op(tensor.producer).inputs.end());
  }
  return largest;
}

const onnx::TensorProto* weight_message(const onnx::GraphProto& graph, const std::string& name) {
  for (const onnx::TensorProto& tensor : graph.initializer())
    if (tensor.name() == name) return &tensor;
  for (const onnx::NodeProto& node : graph.node())
    if (node.op_type() == "Constant" && node.output_size() == 1 && node.output(0) == name)
      for (const onnx::AttributeProto& attribute : node.attribute())
        if (attribute.has_t()) return &attribute.t();
  return nullptr;
}

// One number for each element, equal where their magnitudes are; those of integers also differ by sign. 0 stands for 0.
std::vector<double> magnitude_keys(const onnx::TensorProto& tensor, std::size_t element_size) {
  std::vector<double> keys;
  const std::uint64_t mask = element_size == 1 ? 0xff : (std::uint64_t{1} << (8 * element_size - 1)) - 1;
  const std::string& raw = tensor.raw_data();
  for (std::size_t at = 0; at + element_size <= raw.size(); at += element_size) {
    std::uint64_t bits = 0;
    std::memcpy(&bits, raw.data() + at, element_size);
    keys.push_back(static_cast<double>(bits & mask));
  }
  for (const float value : tensor.float_data()) keys.push_back(std::isnan(value) ? 0 : std::abs(double{value}));
  for (const std::int32_t bits : tensor.int32_data())
    keys.push_back(static_cast<double>(static_cast<std::uint32_t>(bits) & mask));
  return keys;
}

}  // namespace

bool has_fixed_filter(const Model& model, const Op& op) {
  const GraphTensor* const weight = largest_weight_of(model.graph(), op);
  if (weight == nullptr || weight->weight_bytes > kFixedFilterBytesMax) return false;
  const onnx::TensorProto* const message = weight_message(model.impl().proto.graph(), weight->spec.name);
  const std::size_t element_size = weight->weight_bytes / weight->weight_elements;
  if (message == nullptr || element_size == 0 || element_size > sizeof(std::uint64_t)) return false;
  onnx::TensorProto tensor = *message;
  if (stored_offset(tensor) && !restore_tensor(tensor, model.impl().stored)) return true;
  std::vector<double> keys = magnitude_keys(tensor, element_size);
  std::erase(keys, 0.0);
  const std::size_t magnitudes = std::set<double>(keys.begin(), keys.end()).size();
  return magnitudes <= std::min(keys.size() / 2, element_size == 1 ? kByteFilterMagnitudesMax : kFilterMagnitudesMax);
}

}  // namespace tideline
