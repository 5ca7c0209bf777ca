// What a JPEG states before its pixels. Pure; thread-safe; safe for untrusted bytes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline {

// The views are parts of the file.
struct JpegHeader {
  std::uint32_t width = 0;
  std::uint32_t height = 0;
  std::size_t bytes = 0;            // up to the coded pixels of the first scan
  bool has_huffman_tables = false;  // cameras leave out the standard ones
  std::string_view exif = {};       // the TIFF structure of the first EXIF segment, or empty
  std::string_view mpf = {};        // the same of the Multi-Picture Format (CIPA DC-007)
};

// No limit is checked, and nothing that depends on the image's size is allocated. Errors as of decode_image().
Result<JpegHeader> read_jpeg_header(std::string_view file);

// The sizes in bytes of the JPEGs that follow the first one in the same file, such as a gain map or a preview. Empty if the
// file's index is missing or unreadable.
std::vector<std::size_t> further_image_sizes(const JpegHeader& header);

}  // namespace tideline
