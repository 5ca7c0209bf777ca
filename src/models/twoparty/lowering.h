// The state of lower(): what each tensor of the graph has become, and the circuit so far. Internal to twoparty/. Not thread-safe.
// Errors say only what is wrong; lower() puts the node in front.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "models/twoparty/builder.h"
#include "models/twoparty/onnx_operands.h"

namespace tideline::twoparty {

using Node = onnx::NodeProto;

inline constexpr std::string_view kTransposeRule =
    "a Transpose is supported only within the rows that a Gemm or MatMul reads next";

// A Transpose moves no shares: the matrix product behind it reorders its weights instead.
struct Transposition {
  const Node* node = nullptr;
  Shape sizes;    // of its output
  Shape strides;  // for each of those axes, in its input

  // Where element `at` of the output lies in the input.
  std::uint64_t source(std::uint64_t at) const {
    std::uint64_t found = 0;
    for (std::size_t axis = sizes.size(); axis-- > 0; at /= sizes[axis]) found += at % sizes[axis] * strides[axis];
    return found;
  }
};

// Zeros around the spatial axes, which the Conv or AveragePool behind them adds to its own padding.
struct ZeroPadding {
  Shape inner;   // the shape without them
  Shape before;  // for each axis
};

// A tensor of the graph: shared (it has a gate), a stored constant, or neither, which is an error once a layer needs it.
struct Operand {
  Shape shape;
  std::optional<GateId> gate;
  const onnx::TensorProto* stored = nullptr;
  const Node* source = nullptr;      // the node that makes it
  bool exclusive = true;             // only one node reads the gate, under whichever name
  std::optional<Polyline> deferred;  // a monotonic activation that the max-pool behind it applies to its fewer outputs
  Finish finish = Finish::kNone;     // with `length` and `stride` as in Output
  std::uint32_t length = 1;
  std::uint32_t stride = 1;
  Activation activation = Activation::kNone;   // nothing but outputs of the graph read such an operand
  std::optional<Transposition> transposition;  // `shape` includes these two, and the gate does not
  std::optional<ZeroPadding> padding;
};

inline Operand shared_operand(GateId gate, Shape shape) { return {.shape = std::move(shape), .gate = gate}; }
inline Operand stored_operand(const onnx::TensorProto& tensor) {
  return {.shape = Shape(tensor.dims().begin(), tensor.dims().end()), .stored = &tensor};
}

struct Constant {
  Shape shape;
  std::vector<double> numbers;
};

std::string node_label(const Node& node);
inline bool has_input(const Node& node, int index) { return index < node.input_size() && !node.input(index).empty(); }
// kUnsupported unless a value of this shape can be shared.
Status check_shape(const Shape& shape);
// For a node that reads a transposed value and cannot.
Error misplaced(const Transposition& transposition);

// It points into the graph, which must outlive it.
struct Lowering {
  bool is_shared(const std::string& name) const;
  // Shared or stored.
  Result<Operand> any_input(const Node& node, int index) const;
  // Neither transposed nor behind a Softmax.
  Result<Operand> shared_input(const Node& node, int index) const;
  Result<Operand> shared_input_in_any_order(const Node& node, int index) const;
  Result<Constant> constant_input(const Node& node, int index) const;
  // A list that newer opsets have as the second input and older ones as an attribute.
  Result<Shape> integer_list(const Node& node, std::string_view attribute) const;

  std::int64_t opset = 0;
  std::map<std::string, Operand> operands;
  std::map<std::string, std::vector<const Node*>> readers;  // null stands for an output of the graph
  std::map<std::string, Shape> declared;
  std::deque<onnx::TensorProto> made_constants;
  std::set<std::string> approximations;
  CircuitBuilder builder;
};

}  // namespace tideline::twoparty
