#include "core/tensor/npy_strings.h"

#include <algorithm>
#include <charconv>
#include <cstring>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/tensor/strings.h"

namespace tideline {
namespace {

// The units of `text`, which is UTF-8, in UTF-32.
std::string utf32_bytes(std::string_view text) {
  std::string bytes;
  for (std::size_t at = 0; at < text.size();) {
    const std::size_t length = utf8_length(text, at);
    const char32_t code = code_point(text.substr(at, length));
    bytes.append(reinterpret_cast<const char*>(&code), sizeof code);
    at += length;
  }
  return bytes;
}

std::size_t character_count(std::string_view text) {
  return static_cast<std::size_t>(std::ranges::count_if(text, [](unsigned char byte) { return (byte & 0xc0U) != 0x80; }));
}

}  // namespace

std::optional<NpyText> npy_text_type(std::string_view descr) {
  const bool is_unicode = descr.starts_with("<U") || descr.starts_with(">U");
  if (!is_unicode && !descr.starts_with("|S")) return std::nullopt;
  NpyText type{.unit_bytes = is_unicode ? sizeof(char32_t) : 1};
  const auto [end, code] = std::from_chars(descr.data() + 2, descr.data() + descr.size(), type.units);
  if (code != std::errc() || end != descr.data() + descr.size() || type.units == 0 || type.units > kStringTensorBytesMax)
    return std::nullopt;
  return type;
}

Result<Buffer> strings_from_npy(std::span<const std::byte> padded, const NpyText& type) {
  std::string data, element;
  for (; !padded.empty(); padded = padded.subspan(type.width())) {
    element.clear();
    if (type.unit_bytes == 1) element.assign(reinterpret_cast<const char*>(padded.data()), type.units);
    for (std::size_t i = 0; type.unit_bytes > 1 && i < type.units; ++i) {
      char32_t code = 0;
      std::memcpy(&code, padded.data() + i * sizeof code, sizeof code);
      if (code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff))
        return Error{ErrorCode::kCorrupt, "damaged file: its text has a number that is no Unicode character"};
      append_utf8(element, code);
    }
    element.erase(element.find_last_not_of('\0') + 1);
    TIDELINE_CHECK_OK(append_string(data, element));
  }
  return Buffer::copy_of(std::as_bytes(std::span(data)));
}

Result<NpyStrings> strings_to_npy(const TensorView& tensor) {
  TIDELINE_TRY(const std::vector<std::string_view> strings, strings_of(tensor));
  const bool is_unicode = std::ranges::all_of(strings, is_utf8);
  NpyText type{.unit_bytes = is_unicode ? sizeof(char32_t) : 1, .units = 1};
  for (const std::string_view text : strings) type.units = std::max(type.units, is_unicode ? character_count(text) : text.size());
  if (strings.size() * type.width() > kStringTensorBytesMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("{} is larger than {} when all strings are padded to the longest",
                                                          describe(*tensor.spec), format_bytes(kStringTensorBytesMax))};
  NpyStrings made{.descr = fmt::format("{}{}", is_unicode ? "<U" : "|S", type.units), .data = {}};
  for (const std::string_view text : strings) {
    const std::size_t end = made.data.size() + type.width();
    made.data += is_unicode ? utf32_bytes(text) : std::string(text);
    made.data.resize(end);
  }
  return made;
}

}  // namespace tideline
