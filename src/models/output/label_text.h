// What all readers of labels do to a piece of text. Internal to output/.
#pragma once

#include <charconv>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.h"

namespace tideline::label_text {

inline constexpr std::string_view kBlanks = " \t\n";

// Also of no-break spaces and invisible characters, which come with text that was copied from a page.
inline std::string_view trimmed(std::string_view text) {
  for (std::size_t before = 0; before != text.size();) {
    before = text.size();
    for (const std::string_view blank : {" ", "\t", "\n", "\u00a0", "\u200b", "\ufeff"}) {
      if (text.starts_with(blank)) text.remove_prefix(blank.size());
      if (text.ends_with(blank)) text.remove_suffix(blank.size());
    }
  }
  return text;
}

inline std::string_view unquoted(std::string_view text) {
  const bool is_quoted = text.size() >= 2 && (text.front() == '"' || text.front() == '\'') && text.back() == text.front();
  return is_quoted ? text.substr(1, text.size() - 2) : text;
}

inline std::optional<std::size_t> class_number(std::string_view text) {
  std::size_t number = 0;
  const auto [end, status] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (text.empty() || status != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return number;
}

// Also as spreadsheets and pandas write a whole number: "7.0", "7,00". "7.000" may be seven thousand, and is none.
inline std::optional<std::size_t> cell_number(std::string_view text) {
  const std::size_t point = text.find_first_of(".,");
  if (point == std::string_view::npos) return class_number(text);
  const std::string_view decimals = text.substr(point + 1);
  if (decimals.empty() || decimals.size() == 3 || decimals.find_first_not_of('0') != std::string_view::npos) return std::nullopt;
  return class_number(text.substr(0, point));
}

// "labels.csv:3: why"
inline Error refusal(std::string_view file, std::size_t line, std::string_view why) {
  return Error{ErrorCode::kInvalidArgument, std::string(file) + ":" + std::to_string(line) + ": " + std::string(why)};
}

}  // namespace tideline::label_text
