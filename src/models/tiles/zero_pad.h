// Rewrites a Pad op as a padded convolution, so that tiles and strips need no rule of their own for it. Internal to tiles/.
#pragma once

#include <onnx/onnx_pb.h>

#include "core/base/result.h"
#include "models/model/chain.h"
#include "models/model/model.h"

namespace tideline {

// Replaces `pad`, a node of `part`, with a depthwise 1 x 1 convolution that has weights of one and the same padding. `output`:
// the node's output in `model`. kUnsupported, naming the op, unless it adds a stored number of zero rows and columns to a float32
// image.
Status replace_zero_pad(onnx::NodeProto& pad, onnx::GraphProto& part, const Model& model, const Chain& chain,
                        const GraphTensor& output);

}  // namespace tideline
