// The rule for frames that all count, such as windows and the frames of a recording: which failures they wait out.
#pragma once

#include "core/base/error_kinds.h"
#include "net/wire/stored_tiles.h"

namespace tideline {

// Whether the same request may succeed later. A node that shuts down cancels its requests.
inline bool is_outage(const Error& error) {
  return is_offline(error) || is_denial(error.code) || error.code == ErrorCode::kNotFound ||
         error.code == ErrorCode::kOverloaded || error.code == ErrorCode::kCancelled || wire::has_lost_tiles(error);
}

}  // namespace tideline
