// The quantiser of a frame that the dispatcher has lowered (docs/internals/dispatch.md#quality). Pure.
#pragma once

#include <algorithm>
#include <cstdint>

#include "core/codec/video.h"

namespace tideline::dispatch {

// The quantiser that plans name for steered video. Its levels count from here.
inline constexpr int kNominalQuantiser = 24;

// `steered`: the request's own quantiser; 0: it has none. Video that the checks have made finer than nominal is not lowered.
constexpr std::uint8_t at_level(std::uint8_t steered, std::uint8_t level) {
  if (steered == 0) return level;
  if (steered < kNominalQuantiser) return steered;
  return static_cast<std::uint8_t>(std::clamp<int>(steered + level - kNominalQuantiser, steered, kQuantiserMax));
}

}  // namespace tideline::dispatch
