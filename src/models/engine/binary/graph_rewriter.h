// GraphRewriter: what rewrites share that replace a layer on packed weights by an operator of the engine. It finds producers and
// constants in an untrusted graph, and removes the nodes that become unused. Not thread-safe.
#pragma once

#include <algorithm>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include <onnx/onnx_pb.h>

#include "core/base/units.h"
#include "core/tensor/tensor.h"

namespace tideline::binary {

class GraphRewriter {
 public:
  using Shape = std::vector<std::int64_t>;
  using Tensors = onnx::TensorProto;

  virtual ~GraphRewriter() = default;
  // The model with `domain` imported; nothing when the bytes are no model, or no node was replaced. Call it once.
  std::optional<std::string> rewrite(std::string_view onnx, const char* domain);

 protected:
  // Returns whether it did.
  virtual bool replace(onnx::NodeProto& node) = 0;

  static bool is_standard(const onnx::NodeProto& node, std::string_view type, int inputs);
  // Null unless the tensor is of that kind.
  const onnx::NodeProto* producer(const std::string& name, std::string_view type, int inputs) const;
  const onnx::TensorProto* constant(const std::string& name, Tensors::DataType type) const;
  // Empty unless it is a constant of that type and shape, stored as raw bytes.
  template <class Number>
  std::vector<Number> values(const std::string& name, Tensors::DataType type, const Shape& shape) const {
    const onnx::TensorProto* tensor = constant(name, type);
    if (tensor == nullptr || !std::ranges::equal(tensor->dims(), shape)) return {};
    const Result<Bytes> count = byte_size(DType::kUint8, shape);
    if (!count || *count == 0 || tensor->raw_data().size() / sizeof(Number) != *count) return {};
    std::vector<Number> numbers(*count);
    std::memcpy(numbers.data(), tensor->raw_data().data(), *count * sizeof(Number));
    return numbers;
  }
  Shape integers(const std::string& name, std::int64_t count) const {
    return values<std::int64_t>(name, Tensors::INT64, {count});
  }

  // The bytes behind a tensor of that rank that is unpacked as compress/packed.h writes it, or null. Sets `shape`.
  // REQUIRES: 1 to 8 bits.
  const onnx::TensorProto* packed(const std::string& name, int bits, std::int64_t rank, Shape& shape) const;

  // If `output` is read only by a node of that type with a constant of `shape`: removes the node, moves `output` behind it and
  // returns the constant. Otherwise `neutral` for each filter.
  std::vector<float> absorb(std::string& output, std::string_view type, const Shape& shape, float neutral);
  void retain(const std::string& tensor) { ++uses_[tensor]; }
  // Ends one use of the tensor, and removes the nodes that were needed for it alone.
  void release(const std::string& tensor);
  // Whether repacked weights of that size are within the model's allowance, which they then reduce.
  bool reserve(Bytes memory);

 private:
  void index_graph();

  onnx::ModelProto model_;
  Bytes allowance_ = 0;
  std::vector<bool> is_removed_;
  std::unordered_map<std::string, const onnx::TensorProto*> constants_;
  std::unordered_map<std::string, int> producers_;
  std::unordered_map<std::string, int> last_readers_;
  std::unordered_map<std::string, std::int64_t> uses_;
};

}  // namespace tideline::binary
