// The error codes of authentication and authorisation, which earlier releases reject as corrupt.
#pragma once

#include <cstdint>
#include <vector>

#include "core/base/error_kinds.h"
#include "net/wire/stream_messages.h"

namespace tideline::wire {

// A capability like those of net/wire/messages.h. TLS implies it.
inline constexpr std::uint64_t kCapDenials = 1U << 17U;

// For a peer without kCapDenials, a denial becomes kDisconnected. Its text stays.
inline void downgrade_denials(ErrorMessage& error) {
  if (is_denial(error.code)) error.code = ErrorCode::kDisconnected;
}

inline void downgrade_denials(std::vector<Absent>& absent) {
  for (Absent& node : absent)
    if (is_denial(node.code)) node.code = ErrorCode::kDisconnected;
}

inline void downgrade_denials(StreamNews& news) {
  for (StreamNews::Stream& stream : news.streams) {
    for (StreamAnswer& result : stream.answers) {
      downgrade_denials(result.why);
      downgrade_denials(result.absent);
    }
  }
}

}  // namespace tideline::wire
