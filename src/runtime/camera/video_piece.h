// VideoPiece: frames of a camera's own video, as they travel to where they become pictures: all that a decoder lacks to show one
// of them. Pure; thread-safe.
//
// Little-endian: "TLVIDEO" | u8 version 1 | u8 codec | u8 begins_anew | u8 shown_before | u8 0 | u32 frames | u64 first |
// u32 width | u32 height | u32 bytes of the setup | setup | for each frame u32 bytes, bytes | optionally u32 bytes, scale
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline::camera {

struct VideoPiece {
  enum class Codec : std::uint8_t { kH264 = 1, kH265 = 2 };
  Codec codec = Codec::kH264;
  bool begins_anew = false;  // with a key frame: nothing before it is needed
  std::uint64_t first = 0;   // the stream's number of the first frame; the others follow without a gap
  std::uint32_t width = 0;   // of a picture
  std::uint32_t height = 0;
  std::string_view setup;                // of one that begins anew: parameters of the decoder, in whatever form the camera's are
  std::vector<std::string_view> frames;  // at least one
  // The picture is of the frame so many before the last, which an earlier piece may have brought: B-frames arrive out of order.
  std::uint8_t shown_before = 0;
  std::string_view scale = {};  // to which the picture is scaled (frame_scale.h); empty: it is a full-size JPEG
  bool operator==(const VideoPiece&) const = default;
};

// By the first bytes alone.
bool is_video_piece(std::string_view bytes);
std::string write_video_piece(const VideoPiece& piece);
// The piece refers to `bytes`. kCorrupt for what write_video_piece() does not write, or is above a limit.
Result<VideoPiece> parse_video_piece(std::string_view bytes);

}  // namespace tideline::camera
