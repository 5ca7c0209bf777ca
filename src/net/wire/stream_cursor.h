// Reading a stream ahead of what is acknowledged: docs/internals/protocol.md, READ_STREAMS.
#pragma once

#include <cstddef>

#include "net/wire/stream_messages.h"

namespace tideline::wire {

// An entry that repeats the stream of the entry before it says where to read, and acknowledges nothing.
inline bool is_cursor(const ReadStreams& request, std::size_t index) {
  return index > 0 && index < request.streams.size() && request.streams[index].id == request.streams[index - 1].id;
}

}  // namespace tideline::wire
