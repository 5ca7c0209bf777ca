// How a picture looks, in 12 kB: by it gates tell whether something has moved, and whether a picture was seen before. Pure;
// thread-safe; the same on every machine.
//
//   TIDELINE_TRY(const PictureLook now, look_at(jpeg));
//   if (now.geometry == last.geometry && !has_changed_region(now, last, 3, 6)) return last_answer;
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>

#include "core/base/cache_rules.h"
#include "core/base/result.h"

namespace tideline {

struct PictureLook {
  static constexpr std::uint32_t kSide = kMotionGridSide;
  using Plane = std::array<std::uint8_t, std::size_t{kSide} * kSide>;
  std::uint64_t geometry = 0;     // picture_geometry()
  std::uint64_t proportions = 0;  // the same for all sizes of one aspect ratio (to about 1 %) and orientation
  // The whole picture stretched to the grid: luma, and Cb and Cr as JPEG defines them.
  Plane grey{};
  std::array<Plane, 2> chroma{};
  // Of its coarse structure: the 8 x 8 lowest frequencies of the discrete cosine transform of 32 x 32 grey pixels, without the
  // averages, a bit for each: whether it is above their median. Brightness, size and compression hardly change it.
  std::uint64_t hash = 0;
  // False when those frequencies are too weak for the hash to tell pictures apart: flat pictures, stripes, gradients.
  bool has_structure = false;
};

// Width, height and EXIF orientation of a JPEG or PNG in one number, from the header alone; 0 for anything else.
std::uint64_t picture_geometry(std::span<const std::byte> file);

// Of a JPEG or PNG. Errors as of decode_image().
Result<PictureLook> look_at(std::span<const std::byte> file);

// The mean of the squared differences of all grey pixels, which are 0 to 1: 0 for equal pictures, 1 for black and white.
double difference(const PictureLook& a, const PictureLook& b);
// In how many bits two hashes differ, 0 to 64.
std::uint32_t distance(std::uint64_t a, std::uint64_t b);

}  // namespace tideline
