// Adapts a profile to images of another size or encoding. Only decoding and resizing depend on them. Both images are timed on
// this host, and the profile's times are scaled by the ratio, so the profiled node need not be reachable.
#pragma once

#include <cstddef>
#include <span>

#include "core/base/result.h"
#include "models/load/load.h"
#include "planning/profile/profile.h"

namespace tideline {

struct ImageCost {
  Millis time{0};  // of decoding and resizing, on this host
  Bytes file_bytes = 0;
  Bytes pixel_bytes = 0;  // once decoded
};

// Whether the model takes one image and the size of that image affects only its first two blocks.
bool has_image_steps(const Chain& chain);

// REQUIRES: has_image_steps(). Errors of decoding.
Result<ImageCost> image_cost(const LoadedModel& loaded, std::span<const std::byte> file);
// Of the image that the profile was measured with: the model's sample if that has its size, otherwise a synthetic one that does.
Result<ImageCost> profiled_image_cost(const LoadedModel& loaded, const Profile& profile);

// The profile as if it had been measured with `wanted` instead of `profiled`.
Profile with_image(Profile profile, const ImageCost& profiled, const ImageCost& wanted);

}  // namespace tideline
