// Which node has refused a request, and whether waiting for other tasks can help. Released nodes say both only in the text of an
// error, so these functions are defined beside the other phrases, in error_phrases.cpp. They are pure.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>

#include "core/base/error_reason.h"

namespace tideline {

// The index of the node that the error names last. The nodes that relay an error put their names in front.
std::optional<std::size_t> failed_among(const Error& error, std::span<const std::string> nodes);

// A node's disk, or the caller's quota there, has no room for a segment.
bool is_store_full(const Error& error);

// Other sessions have reserved too much of a node's engine or link.
bool is_share_refused(const Error& error);

// A node lacks shares, memory or connections, which the end of another plan may free.
inline bool lacks_capacity(const Error& error) { return error.code == ErrorCode::kOverloaded && !is_store_full(error); }

}  // namespace tideline
