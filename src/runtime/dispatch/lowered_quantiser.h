// The quantiser of a frame that the dispatcher has lowered (docs/internals/dispatch.md#quality). Pure.
#pragma once

#include <algorithm>
#include <cstdint>

#include "core/codec/video.h"

namespace tideline::dispatch {

// The quantiser that plans name for steered video. Its levels count from here.
inline constexpr int kNominalQuantiser = 24;

// `steered`: the request's own quantiser; 0: it has none. Video that the checks have made finer than nominal is not lowered.
// `congested`: what it would be without the cautious start.
constexpr std::uint8_t at_level(std::uint8_t steered, std::uint8_t level, std::uint8_t congested = 0) {
  if (steered == 0) return level;
  const int base = std::max(steered, congested);
  if (base < kNominalQuantiser) return steered;
  return static_cast<std::uint8_t>(std::clamp<int>(base + level - kNominalQuantiser, steered, kQuantiserMax));
}

}  // namespace tideline::dispatch
