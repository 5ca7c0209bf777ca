#include "core/base/encoding.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdint>
#include <memory>

#include <fmt/format.h>
#include <iconv.h>

#include "core/base/characters.h"
#include "core/base/text.h"

namespace tideline {

std::string_view marked_encoding(std::string_view bytes) {
  if (bytes.starts_with("\xef\xbb\xbf")) return "UTF-8";
  if (bytes.starts_with("\xff\xfe")) return "UTF-16LE";
  return bytes.starts_with("\xfe\xff") ? "UTF-16BE" : "";
}

Result<std::string> to_utf8(std::string_view bytes, const std::string& encoding) {
  // To iconv, no name means the locale's encoding, and a slash begins options.
  const std::string name = lower_case(encoding);
  const bool is_name = !name.empty() && name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_") == std::string::npos;
  iconv_t opened = is_name ? ::iconv_open("UTF-8", name.c_str()) : nullptr;
  if (opened == nullptr || reinterpret_cast<std::intptr_t>(opened) == -1)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("expected an encoding that `iconv --list` shows, such as windows-1252 or latin1, found '{}'",
                             printable(encoding, 40))};
  const std::unique_ptr<void, decltype(&::iconv_close)> converter(opened, ::iconv_close);
  const std::size_t unit_bytes = name.starts_with("utf-16") || name.starts_with("utf16") ? 2 : 1;
  std::string text;
  text.reserve(bytes.size() / unit_bytes);
  std::array<char, 32'768> buffer{};
  char* input = const_cast<char*>(bytes.data());  // iconv does not write to it
  std::size_t left = bytes.size();
  for (bool is_flushed = false; !is_flushed;) {
    char* output = buffer.data();
    std::size_t room = buffer.size();
    // Some encodings hold a letter back until they see whether an accent follows.
    is_flushed = left == 0;
    const std::size_t converted = ::iconv(opened, is_flushed ? nullptr : &input, &left, &output, &room);
    const int error = converted == static_cast<std::size_t>(-1) ? errno : 0;
    text.append(buffer.data(), output);
    if (error == 0 || error == E2BIG) continue;
    text += kReplacementCharacter;
    const std::size_t skipped = std::min(left, unit_bytes);
    input += skipped;
    left -= skipped;
  }
  return text;
}

}  // namespace tideline
