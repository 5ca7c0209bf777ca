// The onnx package stamps models with its newest operator set, which is one ahead of the pinned ONNX Runtime's.
#pragma once

#include <onnx/onnx_pb.h>

namespace tideline {

// Replaces opset 29 with 28, unless an operator would then be unknown or have another meaning. Replaces 28 with 27 if the
// engine has no kernel of 28 for an operator, as for those of quantised models.
void lower_newest_opset(onnx::ModelProto& model);

}  // namespace tideline
