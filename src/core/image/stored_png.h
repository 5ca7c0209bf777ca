// Pixels in a PNG file without compression: as cheap to write and to read as a copy, and every decoder reads it. Pure.
#pragma once

#include <string>

#include "core/base/result.h"
#include "core/image/image.h"

namespace tideline {

// Of an RGB or grey image. kInvalidArgument for an empty one, one above the limits, or rows of more than 65534 bytes.
Result<std::string> encode_stored_png(const ImageView& image);

}  // namespace tideline
