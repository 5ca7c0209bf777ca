// Embedding tables as int8 with one scale for each row. Only the rows that a request looks up are converted back to floats.
#pragma once

#include <string>
#include <vector>

#include "models/compress/graph_edit.h"

namespace tideline::compression {

// A float32 matrix that only Gather nodes read, all along one axis.
struct EmbeddingTable {
  std::string weights;
  std::int64_t axis = 0;             // that counts its rows
  std::vector<std::string> lookups;  // the names of those nodes, as find_layers() has them
};

// Without tables whose rows are too short for a scale of their own to pay, or not finite.
std::vector<EmbeddingTable> find_tables(const onnx::GraphProto& graph);

// Call finish() afterwards. REQUIRES: the table and its nodes are in the graph as find_tables() saw them.
void quantise_table(onnx::GraphProto& graph, const EmbeddingTable& table);

}  // namespace tideline::compression
