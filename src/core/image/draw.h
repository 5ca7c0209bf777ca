// Drawing on a picture: what was found in it, framed and named in letters that can be read. Thread-safe.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "core/image/image.h"

namespace tideline {

struct PictureMark {
  // In pixels, in turn; joined by lines. Empty: the text stands in the picture's upper left corner, below those before it.
  std::vector<std::array<double, 2>> corners;
  std::string text;  // UTF-8; Latin, Greek, Cyrillic, Arabic and Hebrew letters by themselves
  std::string kind;  // marks of the same kind have the same colour
};

// Lines and letters grow with the picture. Whatever lies outside of it is not drawn. At most 200 marks are drawn,
// the first ones. REQUIRES: image.channels == 3, in the order red, green, blue.
void draw_marks(Image& image, std::span<const PictureMark> marks);

}  // namespace tideline
