// Scaled frames: a camera's video is scaled to a model's input in the decoder process, and is handed over as pixels in an
// uncompressed PNG, which nodes of every release read. Pure; thread-safe.
//
// A scale is the text of an input section (models/input/input_section.h) of which only the size, the resize mode, the crop and
// the filter count. Models with the same scale share scaled frames.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "models/input/input_section.h"

namespace tideline::camera {

// Of one camera; each costs a pass over every frame. Further models get the full-size JPEG.
inline constexpr std::size_t kScalesMax = 8;
// Twice the longest text that scale_of() writes.
inline constexpr std::size_t kScaleBytesMax = 512;
// Above this a JPEG is cheaper to hand over than pixels.
inline constexpr std::uint64_t kScaledPixelsMax = std::uint64_t{2048} * 2048;
// A tenth of the pixels' bytes, and no more visible than what the camera's own encoder has done.
inline constexpr int kFrameQuality = 88;

std::string scale_of(const InputSection& section);

// The size to which a frame is scaled so that the resize step has least to do, and places it exactly as it would place the frame
// itself. Never larger than the frame. REQUIRES: no side is 0.
InputSection::Size scaled_size(const InputSection& section, InputSection::Size frame);

// A scaled frame as a JPEG, for a link. `head`: of the camera's frame (runtime/camera/picture_head.h). Errors as of
// decode_image().
Result<std::string> jpeg_of_scaled(std::string_view png, std::string_view head);

}  // namespace tideline::camera
