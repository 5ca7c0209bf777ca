// The memory that a listener gives to request bodies. Thread-safe.
#pragma once

#include <algorithm>

#include "core/base/limits.h"
#include "core/platform/host.h"

namespace tideline::http {

// For all bodies together, with their decompressed forms. With its tensors and its reply, one takes up to five times as much.
inline Bytes body_memory_bytes() { return std::min<Bytes>(limits::kHttpBodiesBytesMax, memory_share_bytes() / 6); }

}  // namespace tideline::http
