// Letters as shades, by stb_truetype with DejaVu Sans, which is part of the program: pictures are marked on machines without any
// font. Thread-safe.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

namespace tideline::image {

// 0: nothing, 255: a letter.
struct Lettering {
  std::uint32_t width = 0;
  std::uint32_t height = 0;
  std::vector<std::uint8_t> shades;
};

// One line of `height` pixels, at most `width_max` wide: what does not fit is left out. Text that is no UTF-8 gives nothing.
Lettering letter(std::string_view text, std::uint32_t height, std::uint32_t width_max);

// Whether the font has every character of `text`. It lacks Chinese, Japanese and Korean ones, among others.
bool has_letters(std::string_view text);

}  // namespace tideline::image
