#include "planning/plan/image_cuts.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/codec/video.h"

namespace tideline {

bool is_image_codec(std::string_view name) {
  const auto codec = find_hop_codec(name);
  return codec && (codec->scheme == Scheme::kJpeg || is_scaled_video(*codec));
}

bool is_image_cut(const Chain& chain, std::size_t cut) {
  if (!chain.input || (cut != kDecodedCut && cut != kResizedCut)) return false;
  const std::vector<TensorSpec>& tensors = chain.cuts[cut].tensors;
  return std::any_of(tensors.begin(), tensors.end(), [](const TensorSpec& spec) { return holds_images(spec.dtype, spec.shape); });
}

Status check_codec_at_cut(std::string_view codec, const Chain* chain, std::size_t cut) {
  if (!is_image_codec(codec)) return {};
  if (chain != nullptr ? is_image_cut(*chain, cut) : cut == kDecodedCut || cut == kResizedCut) return {};
  if (chain != nullptr && chain->signal)
    return Error{ErrorCode::kInvalidArgument, fmt::format("the codec {} encodes images, but the model takes {}", codec,
                                                          chain->signal->is_sound() ? "sound" : "a series")};
  if (chain != nullptr && !chain->input)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the codec {} encodes images, but the model has no input section in its model.yaml", codec)};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("the codec {} encodes images, but cut {} holds {}: cut after the resize step (--cuts {}), or give "
                           "this hop another codec",
                           codec, cut, cut == 0 ? "a file that is not decoded yet" : "no image", kResizedCut)};
}

void resize_on_source(Plan& plan) {
  std::vector<PlanSegment>& segments = plan.segments;
  if (segments.front().at == 0 && segments.front().last_block + 1 >= kResizedCut) return;
  std::erase_if(segments, [](const PlanSegment& segment) { return segment.last_block < kResizedCut; });
  segments.front().first_block = kResizedCut;
  segments.insert(segments.begin(), {.at = 0, .node = plan.route.front(), .first_block = 0, .last_block = kResizedCut - 1});
}

}  // namespace tideline
