// The quantiser of a frame that the dispatcher has lowered (docs/internals/dispatch.md#quality). Pure.
#pragma once

#include <algorithm>
#include <cstdint>

#include "core/codec/video.h"

namespace tideline::dispatch {

// The quantiser that plans name for steered video. Its levels count from here.
inline constexpr int kNominalQuantiser = 24;

// `steered`: the request's own quantiser; 0: it has none. Video that the checks have made finer than nominal is not lowered.
// `level`: 0 for a frame that is not lowered. `congested`: the quantiser without the cautious start; 0: its link has room.
constexpr std::uint8_t at_level(std::uint8_t steered, std::uint8_t level, std::uint8_t congested = 0) {
  if (steered == 0) return level;
  const std::uint8_t base = std::max(steered, congested);
  if (level == 0 || base < kNominalQuantiser) return base;
  return static_cast<std::uint8_t>(std::clamp<int>(base + level - kNominalQuantiser, base, kQuantiserMax));
}

}  // namespace tideline::dispatch
