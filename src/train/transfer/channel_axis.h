// Which axis of a tensor has its channels. A shape such as [1, 8, 8, 8] cannot tell, so the axis is followed from the layers that
// fix it: the second of a convolution or a pool, and the last of a fully connected layer. Pure; thread-safe.
#pragma once

#include <cstddef>
#include <optional>

#include "models/model/graph.h"

namespace onnx {
class GraphProto;
}

namespace tideline::train {

// Nothing if no such layer leads to the tensor, or if its inputs disagree. REQUIRES: `graph` is that of `proto`, with measured
// shapes, and `tensor` is one of its tensors.
std::optional<std::size_t> channel_axis(const Graph& graph, const onnx::GraphProto& proto, const GraphTensor& tensor);

}  // namespace tideline::train
