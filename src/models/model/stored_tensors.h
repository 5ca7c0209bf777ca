// Stored tensors: initialisers and Constant values of the main graph whose data stays in a ByteSource. The message has only the
// offset. Internal to model/ and the engine.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include <onnx/onnx_pb.h>

#include "core/base/units.h"
#include "core/platform/byte_source.h"

namespace tideline {

// Each mapping costs a system call and up to two pages, so smaller tensors are copied.
inline constexpr Bytes kMappedTensorBytesMin = 16 << 10;
// Of mapped data in its file: a cache line, and the widest vector.
inline constexpr Bytes kWeightAlignment = 64;

// Those that may be stored. Indices, shapes and class labels are not, because other code reads them.
std::vector<onnx::TensorProto*> storable_tensors(onnx::GraphProto& graph);
// Frees the data. `is_raw`: it was raw_data, not float_data, which has the same bytes.
void mark_stored(onnx::TensorProto& tensor, std::uint64_t offset, bool is_raw);
// Nothing: the tensor is not stored.
std::optional<std::uint64_t> stored_offset(const onnx::TensorProto& tensor);
// The value of a Constant, if it is stored.
const onnx::TensorProto* stored_value(const onnx::NodeProto& node);
// Both REQUIRE a stored tensor. The second makes the message what it was before.
ByteSource stored_data(const onnx::TensorProto& tensor, const ByteSource& source);
Status restore_tensor(onnx::TensorProto& tensor, const ByteSource& source);

// Parses ONNX of any size. If it has kMappedBytesMin or more, large tensors are stored and not read. Safe on any bytes.
// `skipped_min` is for the fuzzer, whose files are small: tensors of that size are stored in a file of any size.
Result<onnx::ModelProto> parse_without_weights(const ByteSource& onnx, std::optional<Bytes> skipped_min = {});

}  // namespace tideline
