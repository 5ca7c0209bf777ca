// Models and segments of any size, as bytes that refer to the weights in the model's files (docs/internals/large-models.md).
//
// From kMappedBytesMin on, large tensors are aligned, so that an engine can map them from a file of these bytes. Up to 2 GB that
// is still plain ONNX. The results do not depend on the Model's lifetime.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/platform/byte_source.h"
#include "models/model/model.h"

namespace tideline {

// Smaller models and segments are simply read into memory.
inline constexpr Bytes kMappedBytesMin = 8 << 20;
// From here on, the weights decide how much memory a process needs, and running the model takes long.
inline constexpr Bytes kLargeModelBytes = 256 << 20;

struct StreamedSegment {
  ByteSource bytes;
  std::vector<TensorSpec> inputs;  // both as in Segment
  std::vector<TensorSpec> outputs;
};
// As extract_segment(), extract_onnx() and Model::onnx_bytes().
Result<StreamedSegment> stream_segment(const Model& model, const Chain& chain, std::uint32_t first_block,
                                       std::uint32_t last_block);
Result<ByteSource> stream_onnx(const Model& model, const Chain& chain, std::uint32_t first_block, std::uint32_t last_block);
Result<ByteSource> stream_model(const Model& model);

// Where the ONNX part of a package begins; 0 if the bytes are no package.
Result<std::uint64_t> onnx_offset(const ByteSource& bytes);
// The package with another ONNX part. `head`: its first onnx_offset() bytes.
std::string with_onnx_part(std::string head, std::string_view onnx);

}  // namespace tideline
