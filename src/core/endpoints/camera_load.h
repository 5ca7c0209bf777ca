// What a camera makes a site compute and send, as its reader has observed it. Values.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>

#include "core/base/units.h"

namespace tideline::camera {

struct FrameFormat {
  std::uint32_t width = 0;  // 0: no frame yet
  std::uint32_t height = 0;
  bool is_scaled = false;  // the decoder process scales frames to the model's input
  Bytes jpeg_bytes = 0;    // mean of the JPEGs that cross a link, scaled or not; 0: video does
  auto operator<=>(const FrameFormat&) const = default;
};

// Of the camera's own stream. Both are 0 if that cannot be forwarded.
struct VideoRate {
  Bytes bytes_per_s = 0;
  Bytes key_frame_bytes = 0;
  bool operator==(const VideoRate&) const = default;
};

struct CameraLoad {
  FrameFormat format = {};
  double cores = 0;                     // of the decoder process; 0: not measured yet
  std::optional<VideoRate> video = {};  // nothing: not measured yet
  bool operator==(const CameraLoad&) const = default;
};

// Bounds of what a node or a file may report, besides the limits of images.
inline constexpr double kDecoderCoresMax = 1024;

}  // namespace tideline::camera
