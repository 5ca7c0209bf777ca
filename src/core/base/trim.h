// Removes characters from the ends of a text. trim_blanks() in characters.h also knows the no-break spaces of UTF-8. Pure.
#pragma once

#include <cstddef>
#include <string_view>

namespace tideline {

// Returns the part of `text` that neither begins nor ends with one of the single-byte `characters`.
constexpr std::string_view trim(std::string_view text, std::string_view characters = " \t\r\n") {
  const std::size_t first = text.find_first_not_of(characters);
  if (first == std::string_view::npos) return text.substr(text.size());
  return text.substr(first, text.find_last_not_of(characters) + 1 - first);
}

}  // namespace tideline
