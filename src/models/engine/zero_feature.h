// How a device of a multi-view model, which sends one bit for each feature, fails when a feature is 0.
#pragma once

#include "core/base/error_reason.h"

namespace tideline {

// Its graph then reads a table at this index, out of range, and the engine's adapter returns zero_feature_error(). Exact as a
// float.
inline constexpr int kZeroFeatureIndex = 7'000'001;

// All of the text is its cause, because nothing else is reported of an absent device.
inline Error zero_feature_error() {
  return {ErrorCode::kInvalidArgument, "a feature is 0, which one bit cannot carry (docs/guides/parallel.md)",
          ErrorReason::kZeroFeature};
}

}  // namespace tideline
