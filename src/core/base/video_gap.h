// The error of a request in the codec h264 whose decoder has lost the stream. It can be sent again, and is then a key frame.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"

namespace tideline {

// On the wire only this text tells it from a full queue.
inline constexpr std::string_view kVideoGapText = "the sender continues with a key frame";

inline Error video_gap(const std::string& cause) { return {ErrorCode::kOverloaded, cause + ": " + std::string(kVideoGapText)}; }
inline bool is_video_gap(const Error& error) {
  return error.code == ErrorCode::kOverloaded && error.message.find(kVideoGapText) != std::string::npos;
}

}  // namespace tideline
