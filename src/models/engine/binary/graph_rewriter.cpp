#include "models/engine/binary/graph_rewriter.h"

#include <limits>
#include <numeric>

#include "core/base/limits.h"
#include "models/model/graph_build.h"
#include "models/model/node_attributes.h"

namespace tideline::binary {

std::optional<std::string> GraphRewriter::rewrite(std::string_view onnx, const char* domain) {
  if (onnx.size() > static_cast<std::size_t>(std::numeric_limits<int>::max())) return std::nullopt;
  if (!model_.ParseFromArray(onnx.data(), static_cast<int>(onnx.size()))) return std::nullopt;
  // Repacked weights are outside the arena, and any number of nodes may name the same bits.
  allowance_ = 2 * onnx.size() + limits::kFoldedBytesMax;
  index_graph();
  auto& nodes = *model_.mutable_graph()->mutable_node();
  bool has_replaced = false;
  for (onnx::NodeProto& node : nodes) has_replaced = replace(node) || has_replaced;
  if (!has_replaced) return std::nullopt;
  int kept = 0;
  for (int i = 0; i < nodes.size(); ++i)
    if (!is_removed_[i]) nodes.SwapElements(kept++, i);
  nodes.DeleteSubrange(kept, nodes.size() - kept);
  onnx::OperatorSetIdProto& opset = *model_.add_opset_import();
  opset.set_domain(domain);
  opset.set_version(1);
  std::string rewritten;
  if (!model_.SerializeToString(&rewritten)) return std::nullopt;
  return rewritten;
}

void GraphRewriter::index_graph() {
  const onnx::GraphProto& graph = model_.graph();
  is_removed_.resize(graph.node_size());
  for (const onnx::TensorProto& tensor : graph.initializer()) constants_[tensor.name()] = &tensor;
  // A caller may override these.
  for (const onnx::ValueInfoProto& input : graph.input()) constants_.erase(input.name());
  for (const onnx::ValueInfoProto& output : graph.output()) ++uses_[output.name()];
  for (int i = 0; i < graph.node_size(); ++i) {
    for (const std::string& name : graph.node(i).output()) producers_[name] = i;
    for (const std::string& name : captured_names(graph.node(i))) ++uses_[name];
    for (const std::string& name : graph.node(i).input()) {
      ++uses_[name];
      last_readers_[name] = i;
    }
  }
}

bool GraphRewriter::is_standard(const onnx::NodeProto& node, std::string_view type, int inputs) {
  return node.op_type() == type && node.domain().empty() && node.input_size() == inputs && node.output_size() == 1;
}

const onnx::NodeProto* GraphRewriter::producer(const std::string& name, std::string_view type, int inputs) const {
  const auto found = producers_.find(name);
  return found != producers_.end() && is_standard(model_.graph().node(found->second), type, inputs)
             ? &model_.graph().node(found->second)
             : nullptr;
}

const onnx::TensorProto* GraphRewriter::constant(const std::string& name, Tensors::DataType type) const {
  const auto found = constants_.find(name);
  return found != constants_.end() && found->second->data_type() == type ? found->second : nullptr;
}

const onnx::TensorProto* GraphRewriter::packed(const std::string& name, int bits, std::int64_t rank, Shape& shape) const {
  const int row_values = 8 / std::gcd(bits, 8), row_bytes = row_values * bits / 8;
  std::vector<std::int32_t> windows(static_cast<std::size_t>(row_bytes) * row_values), divisors;
  for (int v = 0; v < row_values; ++v) {
    const int first = v * bits / 8;
    for (int byte = first; byte * 8 < (v + 1) * bits; ++byte) windows[byte * row_values + v] = 1 << (8 * (byte - first));
    divisors.push_back(1 << (v * bits % 8));
  }
  const onnx::NodeProto* node = producer(name, "Reshape", 2);
  if (node == nullptr) return nullptr;
  shape = integers(node->input(1), rank);
  const Result<Bytes> size = byte_size(DType::kUint8, shape);
  if (shape.empty() || !size) return nullptr;
  const auto count = static_cast<std::int64_t>(*size);
  // Both step to the producer of the first input.
  const auto follows = [&](std::string_view type, int inputs) {
    return (node = producer(node->input(0), type, inputs)) != nullptr;
  };
  const auto follows_with = [&](std::string_view type, const Shape& dims, const std::vector<std::int32_t>& operand) {
    return follows(type, 2) && values<std::int32_t>(node->input(1), Tensors::INT32, dims) == operand;
  };
  // The last row may be partly unused.
  if (count % row_values != 0) {
    if (!follows("Slice", 3) || integers(node->input(1), 1) != Shape{0} || integers(node->input(2), 1) != Shape{count})
      return nullptr;
    if (!follows("Reshape", 2) || integers(node->input(1), 1) != Shape{-1}) return nullptr;
  }
  if (row_values > 1 && !(follows_with("Mod", {}, {1 << bits}) && follows_with("Div", {row_values}, divisors))) return nullptr;
  if (row_bytes > 1 && !follows_with("MatMul", {row_bytes, row_values}, windows)) return nullptr;
  if (!follows("Cast", 1) || integer_attribute(*node, "to", 0) != Tensors::INT32) return nullptr;
  const onnx::TensorProto* bytes = constant(node->input(0), Tensors::UINT8);
  const std::int64_t rows = count / row_values + (count % row_values != 0 ? 1 : 0);
  return bytes != nullptr && std::ranges::equal(bytes->dims(), Shape{rows, row_bytes}) ? bytes : nullptr;
}

std::vector<float> GraphRewriter::absorb(std::string& output, std::string_view type, const Shape& shape, float neutral) {
  const auto reader = last_readers_.find(output);
  if (reader != last_readers_.end() && uses_[output] == 1 && is_standard(model_.graph().node(reader->second), type, 2)) {
    const onnx::NodeProto& node = model_.graph().node(reader->second);
    if (std::vector<float> found = values<float>(node.input(1), Tensors::FLOAT, shape); !found.empty()) {
      is_removed_[reader->second] = true;
      output = node.output(0);
      return found;
    }
  }
  std::vector<float> unchanged(shape.front(), neutral);
  return unchanged;
}

void GraphRewriter::release(const std::string& tensor) {
  std::vector<std::string> open{tensor};
  while (!open.empty()) {
    const std::string name = std::move(open.back());
    open.pop_back();
    const auto found = producers_.find(name);
    if (--uses_[name] != 0 || found == producers_.end() || is_removed_[found->second]) continue;
    is_removed_[found->second] = true;
    open.insert(open.end(), model_.graph().node(found->second).input().begin(), model_.graph().node(found->second).input().end());
  }
}

bool GraphRewriter::reserve(Bytes memory) {
  if (memory > allowance_) return false;
  allowance_ -= memory;
  return true;
}

}  // namespace tideline::binary
