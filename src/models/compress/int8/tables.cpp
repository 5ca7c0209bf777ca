#include "models/compress/int8/tables.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include "models/compress/layers.h"
#include "models/model/node_attributes.h"
#include "models/model/onnx_nodes.h"

namespace tideline::compression {
namespace {

// Shorter rows are usually coordinates or settings, and their scales would take much of what is saved.
constexpr std::int64_t kTableRowMin = 8;
constexpr float kLargestTableValue = 127;

std::int64_t lookup_axis(const onnx::NodeProto& node) { return integer_attribute(node, "axis", 0) % 2 == 0 ? 0 : 1; }

}  // namespace

std::vector<EmbeddingTable> find_tables(const onnx::GraphProto& graph) {
  std::vector<EmbeddingTable> tables;
  for (const int index : find_layers(graph).lookups) {
    const onnx::NodeProto& node = graph.node(index);
    auto table = std::ranges::find(tables, node.input(0), &EmbeddingTable::weights);
    if (table == tables.end()) table = tables.insert(table, {node.input(0), lookup_axis(node), {}});
    if (table->axis == lookup_axis(node)) table->lookups.push_back(node.name().empty() ? node.output(0) : node.name());
  }
  const auto uses = count_uses(graph);
  std::erase_if(tables, [&](const EmbeddingTable& table) {
    const onnx::TensorProto& weights = *find_initializer(graph, table.weights);
    return uses.at(table.weights) != table.lookups.size() || weights.dims(table.axis == 0 ? 1 : 0) < kTableRowMin ||
           !std::ranges::all_of(floats_of(weights), [](float value) { return std::isfinite(value); });
  });
  return tables;
}

void quantise_table(onnx::GraphProto& graph, const EmbeddingTable& table) {
  const onnx::TensorProto& stored = *find_initializer(graph, table.weights);
  const Dims shape = dims_of(stored);
  const std::vector<float> values = floats_of(stored);
  const auto columns = static_cast<std::size_t>(shape[1]);
  const auto row_of = [&](std::size_t i) { return table.axis == 0 ? i / columns : i % columns; };
  std::vector<float> scales(shape[table.axis], std::numeric_limits<float>::min());
  for (std::size_t i = 0; i < values.size(); ++i)
    scales[row_of(i)] = std::max(scales[row_of(i)], std::abs(values[i]) / kLargestTableValue);
  std::vector<std::int8_t> integers(values.size());
  for (std::size_t i = 0; i < values.size(); ++i)
    integers[i] = static_cast<std::int8_t>(std::rint(values[i] / scales[row_of(i)]));

  Names names(graph);
  const std::string integer_name = names.fresh(table.weights + ".int8"), scale_name = names.fresh(table.weights + ".scale");
  set_initializer(graph, integer_name, onnx::TensorProto::INT8, shape, std::as_bytes(std::span(integers)));
  set_floats(graph, scale_name, table.axis == 0 ? Dims{shape[0], 1} : Dims{1, shape[1]}, scales);
  for (int i = graph.node_size() - 1; i >= 0; --i) {
    onnx::NodeProto& lookup = *graph.mutable_node(i);
    if (lookup.input().empty() || lookup.input(0) != table.weights) continue;
    const std::string output = lookup.output(0), indices = lookup.input(1);
    const std::string rows = names.fresh(output + ".int8"), floats = names.fresh(output + ".steps");
    const std::string row_scales = names.fresh(output + ".scales");
    lookup.set_input(0, integer_name);
    lookup.set_output(0, rows);
    const auto append = [&](const char* type, const std::vector<std::string>& inputs, const std::string& made) {
      onnx::NodeProto& node = add_node(graph, type, inputs, made);
      node.set_name(names.fresh(made + "/" + type));
      return &node;
    };
    set_attribute(*append("Cast", {rows}, floats), "to", onnx::TensorProto::FLOAT);
    set_attribute(*append("Gather", {scale_name, indices}, row_scales), "axis", table.axis);
    append("Mul", {floats, row_scales}, output);
  }
}

}  // namespace tideline::compression
