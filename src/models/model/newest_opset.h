// The onnx package stamps models with its newest operator set, which is one ahead of the pinned ONNX Runtime's.
#pragma once

#include <onnx/onnx_pb.h>

namespace tideline {

// Replaces opset 29 with 28, unless an operator would then be unknown or have another meaning.
void lower_newest_opset(onnx::ModelProto& model);

}  // namespace tideline
