// How a request ends whose frame was dropped by a dispatcher or a node. A pipeline counts it as dropped, and not as failed.
#pragma once

#include "core/base/error_reason.h"

namespace tideline {

inline Error dropped_frame_error() {
  return {ErrorCode::kCancelled, "the frame could not be on time, and was dropped", ErrorReason::kDroppedFrame};
}
inline bool is_dropped_frame(const Error& error) { return error.reason == ErrorReason::kDroppedFrame; }

}  // namespace tideline
