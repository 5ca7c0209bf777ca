// Hashes that stay the same when a model is trained again, or loaded with a sample of another size. Plan files store them
// (docs/internals/formats/plan-output.md), so their values must never change. Pure.
#pragma once

#include <cstdint>
#include <vector>

#include "models/model/model.h"

namespace tideline {

// By tensor: whether it depends on the values of a request, and not only on weights and sizes.
std::vector<bool> data_tensors(const Graph& graph);

// Of the inputs that the file declares, the shapes of the weight matrices, and the ops that compute data_tensors(), with their
// edges and their integer and text attributes. Names do not count.
Sha256 graph_sha256(const Model& model);

enum class ChainSteps : std::uint8_t { kCounted, kIgnored };

// Of what gives block numbers their meaning in a graph: the op that ends each block, and the sections of model.yaml. With
// kIgnored, it is the hash that the chain would have without its input and output steps.
Sha256 blocks_sha256(const Graph& graph, const Chain& chain, ChainSteps steps = ChainSteps::kCounted);

// Whether `hashes` has one of the chain's own hashes, or one of its blocks_sha256().
bool is_known_chain(const Graph& graph, const Chain& chain, const std::vector<Sha256>& hashes);

}  // namespace tideline
