// Classes of errors that several layers react to in the same way.
#pragma once

#include <string_view>

#include "core/base/result.h"

namespace tideline {

// Exit code 6.
inline bool is_denial(ErrorCode code) { return code == ErrorCode::kUnauthenticated || code == ErrorCode::kPermissionDenied; }

// The node is gone or does not respond in time.
inline bool is_unreachable(const Error& error) {
  return error.code == ErrorCode::kDisconnected || error.code == ErrorCode::kDeadlineExceeded;
}

// No connection to the node is possible. A node whose certificate has expired or been revoked counts as offline, so that a site
// fails over and takes the node back once it has a new one.
inline bool is_offline(const Error& error) { return is_unreachable(error) || error.code == ErrorCode::kUnauthenticated; }

// A node that drains refuses with the code of a full queue. Only this text differs, also in released nodes.
inline constexpr std::string_view kDrainingText = "[node] this node is shutting down";
inline Error draining_error() { return {ErrorCode::kOverloaded, std::string(kDrainingText)}; }
inline bool is_draining(const Error& error) {
  return error.code == ErrorCode::kOverloaded && error.message.find(kDrainingText) != std::string::npos;
}

}  // namespace tideline
