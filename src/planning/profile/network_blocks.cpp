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
// The anchors and strides with which a detector decodes its boxes are constants too, but that decoding stays below one of
// these shares of the network's.
constexpr double kDecodingBytesShare = 0.02, kDecodingTimeShare = 0.05;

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
  double bytes = 0;
  Millis time(0);
  for (std::uint32_t k = learned->first; k <= learned->last; ++k) {
    bytes += kDecodingBytesShare * static_cast<double>(profile.blocks[k].parameter_bytes);
    time += kDecodingTimeShare * profile.blocks[k].time;
  }
  for (; learned->last > learned->first; --learned->last) {
    const BlockProfile& block = profile.blocks[learned->last];
    bytes -= static_cast<double>(block.parameter_bytes);
    time -= block.time;
    if (bytes <= 0 && time <= Millis(0) && block.parameter_bytes > kSettingBytesMax) break;
  }
  return *learned;
}

}  // namespace tideline
