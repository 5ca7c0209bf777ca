// Writes an ONNX file from parts that stay where they are: weights are copied once, into the result. Internal to model/.
#pragma once

#include <deque>
#include <string>
#include <vector>

#include <onnx/onnx_pb.h>

#include "core/base/result.h"
#include "core/platform/byte_source.h"

namespace tideline {

struct OnnxParts {
  onnx::ModelProto shell;  // everything but what follows
  std::vector<const onnx::NodeProto*> nodes;
  std::deque<onnx::NodeProto> own_nodes;  // those of `nodes` that no model has
  std::vector<const onnx::TensorProto*> initializers;
  std::vector<const onnx::SparseTensorProto*> sparse_initializers;
  ByteSource stored;  // has the data of stored tensors (stored_tensors.h)
};

// What the file says of itself: metadata (class names, licences, strides), domain, version and texts, but not who wrote it.
void copy_origin(const onnx::ModelProto& from, onnx::ModelProto& to);
// The tag and length of a length-delimited protobuf field. REQUIRES: field < 16.
std::string field_head(int field, std::uint64_t length);

// Both REQUIRE that the shell has a graph without nodes and initialisers.
// With every tensor as its file had it. kUnsupported above 2 GB, the limit of the format.
Result<std::string> write_onnx(const OnnxParts& parts);
// As streamed.h describes, for bytes that will begin at `offset` of their file.
Result<ByteSource> stream_parts(const OnnxParts& parts, std::uint64_t offset = 0);

}  // namespace tideline
