// Nodes and constants of ONNX graphs that are written here, not read. Functions without state.
//
//   set_attribute(add_node(graph, "Concat", {"left", "right"}, "both"), "axis", 2);
//   add_constant(graph, "two", std::vector<float>{2}, {1});
#pragma once

#include <cstdint>
#include <string>
#include <type_traits>
#include <vector>

#include <onnx/onnx_pb.h>

#include "core/tensor/tensor.h"

namespace tideline {

// Named like its output.
onnx::NodeProto make_node(const char* type, const std::vector<std::string>& inputs, const std::string& output);
onnx::NodeProto& add_node(onnx::GraphProto& graph, const char* type, const std::vector<std::string>& inputs,
                          const std::string& output);
void set_attribute(onnx::NodeProto& node, const char* name, std::int64_t value);
void set_attribute(onnx::NodeProto& node, const char* name, const std::vector<std::int64_t>& values);
void set_text_attribute(onnx::NodeProto& node, const char* name, const std::string& value);
// REQUIRES: all sizes are known.
void declare_tensor(onnx::ValueInfoProto& value, const TensorSpec& spec);

// REQUIRES: as many values as `dims` say; of float or std::int64_t.
template <class Number>
void add_constant(onnx::GraphProto& graph, const std::string& name, const std::vector<Number>& values,
                  const std::vector<std::int64_t>& dims) {
  static_assert(std::is_same_v<Number, float> || std::is_same_v<Number, std::int64_t>);
  onnx::TensorProto& tensor = *graph.add_initializer();
  tensor.set_name(name);
  tensor.set_data_type(std::is_same_v<Number, float> ? onnx::TensorProto::FLOAT : onnx::TensorProto::INT64);
  for (const std::int64_t dim : dims) tensor.add_dims(dim);
  tensor.set_raw_data(values.data(), values.size() * sizeof(Number));
}

}  // namespace tideline
