// Several pictures as the bytes of one tensor, uint8[n]: what the first cuts of a chain carry whose model takes a batch. Files of
// a camera, or decoded pixels of different sizes; once they are resized they are uint8[batch,height,width,channels].
//
// One after the other, in little-endian numbers: u32 height, u32 width (both 0 of a file), u64 bytes, those bytes. Functions
// without state.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "core/base/buffer.h"
#include "core/base/result.h"

namespace tideline {

struct PackedPicture {
  std::uint32_t height = 0;
  std::uint32_t width = 0;
  std::span<const std::byte> bytes;
};

Buffer pack_pictures(std::span<const PackedPicture> pictures);
// Exactly so many; the bytes lie in `packed`. kInvalidArgument for anything else.
Result<std::vector<PackedPicture>> unpack_pictures(std::span<const std::byte> packed, std::size_t count);

}  // namespace tideline
