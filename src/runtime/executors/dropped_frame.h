// How a request ends whose frame was dropped in favour of a newer one. A pipeline counts it as dropped, and not as failed.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"

namespace tideline {

inline constexpr std::string_view kDroppedFrameText = "the frame could not be on time, and was dropped";

inline Error dropped_frame_error() { return {ErrorCode::kCancelled, std::string(kDroppedFrameText)}; }
inline bool is_dropped_frame(const Error& error) {
  return error.code == ErrorCode::kCancelled && error.message == kDroppedFrameText;
}

}  // namespace tideline
