// Refusals that several layers make or react to: which node has refused, and whether waiting for other tasks can help. Pure.
#pragma once

#include <string>
#include <string_view>
#include <utility>

#include "core/base/error_reason.h"

namespace tideline {

// An error that has no origin yet gets this one.
inline Error with_node(Error error, std::string_view node) {
  if (error.node.empty()) error.node = node;
  return error;
}

// An error that has no reason yet gets this one.
inline Error with_reason(Error error, ErrorReason reason) {
  if (error.reason == ErrorReason::kNone) error.reason = reason;
  return error;
}

inline Error draining_error() { return {ErrorCode::kOverloaded, "this node is shutting down", ErrorReason::kDraining}; }

// The refusal of a video frame that cannot be decoded without an earlier one.
inline Error video_gap(std::string_view cause) {
  return {ErrorCode::kOverloaded, std::string(cause) + ": the sender continues with a key frame", ErrorReason::kVideoGap};
}

inline bool is_store_full(const Error& error) { return error.reason == ErrorReason::kStoreFull; }

inline bool is_share_refused(const Error& error) { return error.reason == ErrorReason::kShareRefused; }

// A node lacks shares, memory or connections, which the end of another plan may free.
inline bool lacks_capacity(const Error& error) { return error.code == ErrorCode::kOverloaded && !is_store_full(error); }

}  // namespace tideline
