#include "planning/profile/network_blocks.h"

#include <algorithm>
#include <array>
#include <optional>
#include <string_view>

namespace tideline {
namespace {

// As profile files name them.
constexpr std::array<std::string_view, 7> kInputStepNames{"decode", "resize",  "normalize", "resample",
                                                          "window", "log-mel", "mfcc"};
constexpr std::array<std::string_view, 9> kOutputStepNames{"sigmoid", "softmax", "argmax",     "topk", "threshold",
                                                           "boxes",   "nms",     "text_boxes", "ctc"};
// Means, shapes and the bounds of slices take no more than this. The slices at the start of YOLOX have 32 numbers of 8 bytes.
constexpr Bytes kSettingBytesMax = 256;
// The anchors and strides with which a detector decodes its boxes are constants too, but less than this share of them all.
constexpr double kDecodingShareMax = 0.02;

}  // namespace

BlockSpan model_blocks(const Profile& profile) {
  const auto is_step = [&](const auto& names, std::uint32_t k) {
    return profile.blocks[k].parameter_bytes == 0 && std::ranges::count(names, profile.blocks[k].name) > 0;
  };
  BlockSpan span{0, static_cast<std::uint32_t>(profile.blocks.size() - 1)};
  while (span.first < span.last && is_step(kInputStepNames, span.first)) ++span.first;
  while (span.first < span.last && is_step(kOutputStepNames, span.last)) --span.last;
  return span;
}

BlockSpan network_blocks(const Profile& profile) {
  const BlockSpan model = model_blocks(profile);
  std::optional<BlockSpan> learned;
  for (std::uint32_t k = model.first; k <= model.last; ++k)
    if (profile.blocks[k].parameter_bytes > kSettingBytesMax) learned = BlockSpan{learned ? learned->first : k, k};
  if (!learned) return model;
  double budget = 0;
  for (const BlockProfile& block : profile.blocks) budget += kDecodingShareMax * static_cast<double>(block.parameter_bytes);
  for (; learned->last > learned->first; --learned->last) {
    budget -= static_cast<double>(profile.blocks[learned->last].parameter_bytes);
    if (budget < 0) break;
  }
  return *learned;
}

}  // namespace tideline
