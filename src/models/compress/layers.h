// The layers of a graph that multiply by weights: what compression methods change.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "models/compress/graph_edit.h"
#include "models/compress/method.h"

namespace tideline::compression {

struct Layer {
  enum class Kind : std::uint8_t { kConv, kGemm, kMatMul };
  Kind kind = Kind::kConv;
  int node = 0;      // its index in the graph
  std::string name;  // the node's, or its output's
  std::string input, output;
  std::string weight;  // a float32 initialiser that no other node reads
  // The third input of the node if it is an unshared float32 initialiser with one value per output channel; otherwise empty.
  std::string bias;
  Dims shape;           // of the weight as stored
  int output_axis = 0;  // the dimension of `shape` that counts output channels: 0, or 1 for MatMul and Gemm without transB
  std::int64_t groups = 1;

  std::int64_t weights() const;
  std::int64_t outputs() const { return shape[static_cast<std::size_t>(output_axis)]; }
  // Weights of one output channel.
  std::int64_t fan_in() const { return weights() / outputs(); }
};

struct Layers {
  std::vector<Layer> found;  // in the order of the graph
  // Nodes with weights that are not in `found`: other operators and types, shared or computed weights, subgraphs.
  std::vector<KeptLayer> unsupported;
  std::vector<int> lookups;  // of those, the Gather nodes that read a float32 matrix: embedding tables
};
Layers find_layers(const onnx::GraphProto& graph);

// The weight as a row-major matrix of outputs() x fan_in(), however it is stored; and the way back.
std::vector<float> weight_rows(const onnx::GraphProto& graph, const Layer& layer);
void set_weight_rows(onnx::GraphProto& graph, const Layer& layer, std::span<const float> rows);

}  // namespace tideline::compression
