// The names of zones, which are for people. Pure.
#pragma once

#include <cstddef>
#include <string_view>

#include "core/base/characters.h"
#include "core/base/text.h"

namespace tideline {

// Says it to people: "a zone's name is ...".
inline constexpr std::string_view kZoneNameRule = "1 to 63 bytes of printable text, without a space at either end";

inline bool is_zone_name(std::string_view text) {
  constexpr std::size_t kBytesMax = 63;
  return !text.empty() && text.size() <= kBytesMax && trim_blanks(text) == text && terminal_safe(text) == text &&
         text.find_first_of("\t\r\n") == std::string_view::npos;
}

}  // namespace tideline
