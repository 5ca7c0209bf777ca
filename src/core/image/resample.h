// The two passes of resize_image(). Each is compiled for the base instruction set and, on x86-64, for AVX2. The arithmetic is
// integer, so all variants give the same bytes. Internal to image/.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "core/image/image.h"

namespace tideline::image {

// Weights are integers that sum to exactly kWeightOne, so a flat image stays flat. The positive ones of a bicubic filter sum to
// less than 1.5 times as much, which fits an int32 with room for rounding.
inline constexpr int kWeightBits = 22;
inline constexpr std::int32_t kWeightOne = 1 << kWeightBits;
static_assert(255LL * kWeightOne * 3 / 2 + kWeightOne / 2 <= 0x7fffffffLL);

// For each output position along one axis, the input positions that it is a weighted sum of.
struct Axis {
  struct Span {
    std::uint32_t first = 0;
    std::uint32_t count = 0;
    std::size_t weights = 0;  // index into Axis::weights
  };
  std::vector<Span> spans;
  std::vector<std::int32_t> weights;
  bool overshoots = false;  // some weights are negative, so a sum may leave the range of a byte
};

// Output position i covers the input around from + (i + 0.5) * scale with the filter, widened by max(scale, 1).
Axis make_axis(std::uint32_t old_size, std::uint32_t new_size, double from, double scale,
               ResizeFilter filter = ResizeFilter::kBilinear);

enum class Instructions { kBest, kBase };  // kBase lets a test compare the variants

// Changes the width: `out` gets image.height rows of columns.spans.size() pixels. REQUIRES: 1 or 3 channels.
void resample_horizontally(const ImageView& image, const Axis& columns, std::uint8_t* out,
                           Instructions instructions = Instructions::kBest);
// Changes the height: `out` gets rows.spans.size() rows. The first row of `image` is input position rows.spans.front().first.
void resample_vertically(const ImageView& image, const Axis& rows, std::uint8_t* out,
                         Instructions instructions = Instructions::kBest);

}  // namespace tideline::image
