// How a camera's pictures cross a hop as its own video (runtime/camera/video_piece.h), or do not cross it at all, because the
// node behind it has the camera (runtime/camera/camera_moment.h). These are no ways to write a tensor, and so none of codecs():
// to encode() and decode() they are bytes as they are, and a picture that is a file already crosses as it is. The node that
// computes on them has them made into pictures (node/daemon/video.h).
#pragma once

#include <string_view>

#include "core/codec/codec.h"

namespace tideline {

inline constexpr Codec kVideo{static_cast<Scheme>(4), Packing::kNone};      // all frames since the last picture: "video"
inline constexpr Codec kKeyFrames{static_cast<Scheme>(5), Packing::kNone};  // key frames alone: "key-frames"
constexpr bool is_video(const Codec& codec) { return codec == kVideo || codec == kKeyFrames; }
inline constexpr Codec kOwnCamera{static_cast<Scheme>(6), Packing::kNone};  // the name of the node's camera: "camera"
constexpr bool is_of_camera(const Codec& codec) { return is_video(codec) || codec == kOwnCamera; }

// The sending node encodes the images at a cut as one stream (node/daemon/video_hop.h). For "h264:CRF", Codec::quality is the
// constant rate factor. For "h264:qpN" it is kQuantiserOffset plus the constant quantiser N. In both, lower is better.
inline constexpr Scheme kScaledVideo = static_cast<Scheme>(8);
inline constexpr std::uint8_t kRateFactorMax = 51;
inline constexpr std::uint8_t kQuantiserMin = 10, kQuantiserMax = 51, kQuantiserOffset = 64;
constexpr bool is_quantiser(int number) { return number >= kQuantiserMin && number <= kQuantiserMax; }
// REQUIRES: is_quantiser().
constexpr Codec quantised_video(std::uint8_t quantiser) {
  return {.scheme = kScaledVideo, .quality = static_cast<std::uint8_t>(kQuantiserOffset + quantiser)};
}
// The N of "h264:qpN"; 0 for any other codec.
constexpr std::uint8_t quantiser_of(const Codec& codec) {
  const int number = codec.quality - kQuantiserOffset;
  const bool has_one = codec.scheme == kScaledVideo && codec.packing == Packing::kNone && is_quantiser(number);
  return has_one ? static_cast<std::uint8_t>(number) : 0;
}
constexpr bool is_scaled_video(const Codec& codec) {
  return quantiser_of(codec) != 0 || (codec.scheme == kScaledVideo && codec.packing == Packing::kNone && codec.quality >= 1 &&
                                      codec.quality <= kRateFactorMax);
}
// The codec for a stage that only decodes or forwards it. Both forms have the same packets; stored requests name this one.
constexpr Codec as_received(const Codec& codec) {
  return quantiser_of(codec) == 0 ? codec : Codec{.scheme = kScaledVideo, .quality = quantiser_of(codec)};
}
constexpr bool names_scaled_video(std::string_view name) { return name.starts_with("h264"); }

// What a move of a plan may have: find_codec(), and all of these.
Result<Codec> find_hop_codec(std::string_view name);

}  // namespace tideline
