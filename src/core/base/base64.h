// Base64 with the standard alphabet (RFC 4648, section 4). Pure; thread-safe.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace tideline {

// With padding, on one line. REQUIRES: at most 1 GiB.
std::string to_base64(std::span<const std::byte> bytes);
inline std::string to_base64(std::string_view bytes) { return to_base64(std::as_bytes(std::span(bytes))); }

// Spaces and line breaks are ignored, and the padding is optional. Nothing for any other text, or for more than 1 GiB.
std::optional<std::string> from_base64(std::string_view text);

}  // namespace tideline
