// The cuts at which JPEG and scaled video apply: those between the input steps, where the image is decoded and not yet
// normalised. Pure; thread-safe.
#pragma once

#include <cstdint>

#include "models/model/chain.h"
#include "planning/plan/plan.h"

namespace tideline {

inline constexpr std::uint32_t kDecodedCut = 1;
inline constexpr std::uint32_t kResizedCut = 2;

bool is_image_codec(std::string_view name);
bool is_image_cut(const Chain& chain, std::size_t cut);

// kInvalidArgument, naming the cut to use, when an image codec is used at a cut that holds no image. Without a chain only the
// cut's position is checked.
Status check_codec_at_cut(std::string_view codec, const Chain* chain, std::size_t cut);

// Moves the decode and resize steps to the source, so that the first hop carries the resized image. REQUIRES: a plan with a
// route, for a chain with an input section.
void resize_on_source(Plan& plan);

}  // namespace tideline
