#include "core/base/characters.h"

#include <algorithm>
#include <cwchar>

#include <locale.h>
#include <utf8cpp/utf8/unchecked.h>

namespace tideline {

std::size_t utf8_length(std::string_view text, std::size_t i) {
  if (static_cast<unsigned char>(text[i]) < 0x80) return 1;
  const std::string_view longest = text.substr(i, 4);
  const auto* end = longest.begin();
  if (utf8::find_invalid(longest.begin(), longest.end()) != end) utf8::unchecked::next(end);
  return static_cast<std::size_t>(end - longest.begin());
}

char32_t code_point(std::string_view character) { return utf8::unchecked::peek_next(character.begin()); }

void append_utf8(std::string& text, char32_t code) {
  std::array<unsigned char, 4> bytes{};
  text.append(bytes.data(), utf8::unchecked::append(code, bytes.data()));
}

bool steers_terminal(char32_t code) {
  const auto within = [&](char32_t first, char32_t last) { return code >= first && code <= last; };
  return (code < 0x20 && code != '\n' && code != '\t') || within(0x7f, 0x9f) || code == 0x61c || within(0x200e, 0x200f) ||
         within(0x2028, 0x202e) || within(0x2066, 0x2069);
}

std::size_t display_width(std::string_view text) {
  if (std::all_of(text.begin(), text.end(), [](char c) { return static_cast<unsigned char>(c) < 0x80; })) return text.size();
  // The C library has the widths of all characters, in a locale of UTF-8.
  static const locale_t unicode = ::newlocale(LC_CTYPE_MASK, "C.UTF-8", nullptr);
  const locale_t before = unicode == nullptr ? nullptr : ::uselocale(unicode);
  std::size_t width = 0;
  for (std::size_t i = 0; i < text.size();) {
    const std::size_t length = utf8_length(text, i);
    const int columns = length < 2 || before == nullptr ? 1 : ::wcwidth(static_cast<wchar_t>(code_point(text.substr(i, length))));
    width += columns < 0 ? 1 : static_cast<std::size_t>(columns);
    i += std::max<std::size_t>(1, length);
  }
  if (before != nullptr) ::uselocale(before);
  return width;
}

std::string lower_case(std::string_view text) {
  std::string small(text);
  for (char& c : small)
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  return small;
}

std::string_view trim_blanks(std::string_view text) {
  const auto is_visible = [](char each) { return each > ' ' && each <= '~'; };
  if (text.empty() || (is_visible(text.front()) && is_visible(text.back()))) return text;
  for (std::size_t before = 0; before != text.size();) {
    before = text.size();
    for (const std::string_view blank : kBlanks) {
      if (text.starts_with(blank)) text.remove_prefix(blank.size());
      if (text.ends_with(blank)) text.remove_suffix(blank.size());
    }
  }
  return text;
}

}  // namespace tideline
