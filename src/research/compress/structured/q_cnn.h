// The method `q-cnn`: product quantisation with error correction (docs/internals/model-compression.md).
#pragma once

#include <span>

#include "models/compress/layers.h"
#include "models/compress/method.h"
#include "research/compress/structured/product_quantiser.h"

namespace tideline::compression {

Method q_cnn_method();

// Replaces the layer's weight by codebooks, packed codes and the nodes that expand them. `groups` has one entry for each group of
// the layer, all of one shape. Call finish() afterwards.
void store_product_codes(onnx::GraphProto& graph, Names& names, const Layer& layer, std::span<const ProductCodes> groups,
                         bool uses_tables = false);

}  // namespace tideline::compression
