#include "core/image/letters.h"

#include <algorithm>
#include <cmath>

#include "core/base/characters.h"

#define STBTT_STATIC
#define STB_TRUETYPE_IMPLEMENTATION
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wall"
#pragma GCC diagnostic ignored "-Wextra"
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wshadow"
#pragma GCC diagnostic ignored "-Wsign-conversion"
#pragma GCC diagnostic ignored "-Wunused-function"
#include <stb/stb_truetype.h>
#pragma GCC diagnostic pop

// The file itself, TIDELINE_FONT, which CMake finds.
__asm__(
    ".pushsection .rodata\n"
    ".balign 16\n"
    "tideline_font_bytes:\n"
    ".incbin \"" TIDELINE_FONT
    "\"\n"
    ".byte 0\n"
    ".popsection\n");
extern "C" const unsigned char tideline_font_bytes[];

namespace tideline::image {
namespace {

const stbtt_fontinfo* font() {
  static const stbtt_fontinfo info = [] {
    stbtt_fontinfo made{};
    if (stbtt_InitFont(&made, tideline_font_bytes, 0) == 0) made.numGlyphs = 0;
    return made;
  }();
  return info.numGlyphs > 0 ? &info : nullptr;
}

}  // namespace

bool has_letters(std::string_view text) {
  const stbtt_fontinfo* const info = font();
  for (std::size_t at = 0, length = 0; at < text.size(); at += length) {
    length = utf8_length(text, at);
    if (info == nullptr || length == 0) return false;
    if (stbtt_FindGlyphIndex(info, static_cast<int>(code_point(text.substr(at, length)))) == 0) return false;
  }
  return true;
}

Lettering letter(std::string_view text, std::uint32_t height, std::uint32_t width_max) {
  const stbtt_fontinfo* const info = font();
  if (info == nullptr || height == 0 || width_max == 0) return {};
  const float scale = stbtt_ScaleForPixelHeight(info, static_cast<float>(height));
  int ascent = 0;
  stbtt_GetFontVMetrics(info, &ascent, nullptr, nullptr);
  const int baseline = static_cast<int>(std::lround(scale * static_cast<float>(ascent)));
  struct Placed {
    int glyph = 0;
    float x = 0;
  };
  std::vector<Placed> line;
  float x = 0;
  for (std::size_t at = 0, length = 0; at < text.size(); at += length) {
    length = utf8_length(text, at);
    if (length == 0) return {};
    const int glyph = stbtt_FindGlyphIndex(info, static_cast<int>(code_point(text.substr(at, length))));
    int advance = 0;
    stbtt_GetGlyphHMetrics(info, glyph, &advance, nullptr);
    if (!line.empty()) x += scale * static_cast<float>(stbtt_GetGlyphKernAdvance(info, line.back().glyph, glyph));
    const float after = x + scale * static_cast<float>(advance);
    if (std::ceil(after) > static_cast<float>(width_max)) break;
    line.push_back({glyph, x});
    x = after;
  }
  Lettering made{.width = static_cast<std::uint32_t>(std::ceil(std::max(x, 0.0F))), .height = height, .shades = {}};
  made.shades.resize(std::size_t{made.width} * made.height);
  std::vector<std::uint8_t> shades;
  for (const Placed& placed : line) {
    const float whole = std::floor(placed.x);
    int left = 0, top = 0, right = 0, bottom = 0;
    stbtt_GetGlyphBitmapBoxSubpixel(info, placed.glyph, scale, scale, placed.x - whole, 0, &left, &top, &right, &bottom);
    const int width = right - left;
    const int rows = bottom - top;
    if (width <= 0 || rows <= 0) continue;
    shades.assign(static_cast<std::size_t>(width) * static_cast<std::size_t>(rows), 0);
    stbtt_MakeGlyphBitmapSubpixel(info, shades.data(), width, rows, width, scale, scale, placed.x - whole, 0, placed.glyph);
    for (int row = 0; row < rows; ++row)
      for (int column = 0; column < width; ++column) {
        const int to_x = static_cast<int>(whole) + left + column;
        const int to_y = baseline + top + row;
        if (to_x < 0 || to_y < 0 || to_x >= static_cast<int>(made.width) || to_y >= static_cast<int>(height)) continue;
        std::uint8_t& to = made.shades[static_cast<std::size_t>(to_y) * made.width + static_cast<std::size_t>(to_x)];
        to = std::max(to,
                      shades[static_cast<std::size_t>(row) * static_cast<std::size_t>(width) + static_cast<std::size_t>(column)]);
      }
  }
  return made;
}

}  // namespace tideline::image
