// ONNX models of any ops of a model, which need no chain: for running it piece by piece.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "core/platform/byte_source.h"
#include "models/model/model.h"

namespace onnx {
class ModelProto;
}

namespace tideline {

// Model::onnx_bytes(true) with inputs in place of the stored weights: enough to infer types and shapes.
Result<std::string> outline_onnx(const Model& model);

// `ops`, in topological order, with the constants that they and `outputs` need. Expanded weights among those (weights.h) are
// further outputs.
Result<ByteSource> stream_ops(const Model& model, std::span<const OpId> ops, const std::vector<TensorSpec>& inputs,
                              const std::vector<TensorId>& outputs);

// Whether the op is an If with a matrix product, convolution, recurrence or attention inside.
bool has_costly_branch(const Model& model, OpId op);
// For Model::branch().
onnx::ModelProto branch_proto(const Model& model, OpId op, bool condition);

}  // namespace tideline
