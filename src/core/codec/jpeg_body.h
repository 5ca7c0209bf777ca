// The body of a tensor in the JPEG scheme: for each image a u32 with its size, then a JPEG file. Internal to codec/.
#pragma once

#include <cstddef>
#include <span>

#include "core/codec/codec.h"

namespace tideline {

// The size of the body; 0 when it would not be smaller than the tensor. REQUIRES: holds_images(), `body` as large as the tensor.
Result<std::size_t> write_jpeg_body(const TensorView& tensor, int quality, std::span<std::byte> body);

// kCorrupt unless the body is exactly the images that the shape announces; each file's size in pixels is checked before it is
// decoded. REQUIRES: holds_images(), `into` of head.bytes.
Status read_jpeg_body(const EncodedHead& head, std::span<const std::byte> body, std::span<std::byte> into);

}  // namespace tideline
