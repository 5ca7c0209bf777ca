// Which node has refused a request, and whether waiting for other tasks can help. These read an error's fields, which
// received_error() fills for one from another process. They are pure.
#pragma once

#include <string_view>

#include "core/base/error_reason.h"

namespace tideline {

// An error that has no origin yet gets this one.
inline Error with_node(Error error, std::string_view node) {
  if (error.node.empty()) error.node = node;
  return error;
}

inline bool is_store_full(const Error& error) { return error.reason == ErrorReason::kStoreFull; }

inline bool is_share_refused(const Error& error) { return error.reason == ErrorReason::kShareRefused; }

// A node lacks shares, memory or connections, which the end of another plan may free.
inline bool lacks_capacity(const Error& error) { return error.code == ErrorCode::kOverloaded && !is_store_full(error); }

}  // namespace tideline
