// A node of 1.0.0 encodes only "h264:CRF". A fit contacts no node, so it measures that too, and plans use it once a node has
// refused "h264:qpN" (refused_video.h).
#pragma once

#include <algorithm>

#include "core/codec/video.h"
#include "planning/choose/lossy_options.h"

namespace tideline {

inline bool names_quantised_video(std::string_view codec) { return codec.starts_with("h264:qp"); }

// Whether it is video with a rate factor, and video with a quantiser is within the budget for the same model file.
inline bool is_unneeded_fallback(const LossyOption& option, const LossyOptions& lossy) {
  return names_scaled_video(option.codec) && !names_quantised_video(option.codec) &&
         std::ranges::any_of(lossy.options, [&](const LossyOption& other) {
           return other.is_within_budget && other.variant == option.variant && names_quantised_video(other.codec);
         });
}

}  // namespace tideline
