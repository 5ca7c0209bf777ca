// Text of other encodings as UTF-8, by the C library's iconv. Stateless; thread-safe.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"

namespace tideline {

inline constexpr std::string_view kReplacementCharacter = "\ufffd";

// The encoding that a byte order mark at the start states; empty without one.
std::string_view marked_encoding(std::string_view bytes);
// Bytes that are invalid in `encoding` become kReplacementCharacter. kInvalidArgument for an encoding that the system lacks.
Result<std::string> to_utf8(std::string_view bytes, const std::string& encoding);

}  // namespace tideline
