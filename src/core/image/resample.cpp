#include "core/image/resample.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>

namespace tideline::image {
namespace {

static_assert(std::endian::native == std::endian::little, "a pixel is loaded as one word, its first channel in the low byte");

// The compiler's generic vectors: SSE2, AVX2 or NEON, depending on the function that they are inlined into.
using FourLanes = std::uint32_t __attribute__((vector_size(16)));
using EightLanes = std::uint32_t __attribute__((vector_size(32)));

constexpr std::uint32_t kRounding = kWeightOne / 2;

// Keys' cubic convolution with a = -0.5, or a triangle.
double filter_weight(ResizeFilter filter, double distance) {
  if (filter == ResizeFilter::kBilinear) return std::max(0.0, 1.0 - distance);
  if (distance < 1) return (1.5 * distance - 2.5) * distance * distance + 1;
  return distance < 2 ? -0.5 * (((distance - 5) * distance + 8) * distance - 4) : 0;
}

// Copies kRows rows so that words[x * kRows + r] holds pixel x of row r.
template <std::size_t kChannels, std::size_t kRows>
[[gnu::always_inline]] inline void transpose_strip(const std::uint8_t* __restrict strip, std::size_t width,
                                                   std::uint32_t* __restrict words) {
  // A colour pixel is loaded with the byte after it, which the last pixel may not have.
  constexpr std::size_t kLoaded = kChannels == 1 ? 1 : 4;
  for (std::size_t x = 0; x + 1 < width; ++x)
    for (std::size_t r = 0; r < kRows; ++r) {
      std::uint32_t word = 0;
      std::memcpy(&word, strip + (r * width + x) * kChannels, kLoaded);
      words[x * kRows + r] = word;
    }
  for (std::size_t r = 0; r < kRows; ++r) {
    std::uint32_t word = 0;
    std::memcpy(&word, strip + (r * width + width - 1) * kChannels, kChannels);
    words[(width - 1) * kRows + r] = word;
  }
}

// Neighbouring output pixels have different weights, but all rows share them, so each lane takes one row of a strip.
// REQUIRES: at least as many rows as lanes.
template <class Lanes, std::size_t kChannels>
[[gnu::always_inline]] inline void resample_strips(const ImageView& image, const Axis& columns, std::uint8_t* __restrict out) {
  constexpr std::size_t kRows = sizeof(Lanes) / 4;
  const std::size_t out_row_bytes = columns.spans.size() * kChannels;
  const bool overshoots = columns.overshoots;
  std::vector<std::uint32_t> words(image.width * kRows);
  for (std::size_t next = 0; next < image.height; next += kRows) {
    // The last strip overlaps the one before it.
    const std::size_t top = std::min(next, image.height - kRows);
    transpose_strip<kChannels, kRows>(image.pixels + top * image.width * kChannels, image.width, words.data());
    std::uint8_t* to = out + top * out_row_bytes;
    for (const Axis::Span& span : columns.spans) {
      const std::uint32_t* const from = words.data() + span.first * kRows;
      const std::int32_t* const weights = columns.weights.data() + span.weights;
      Lanes sums[kChannels];
      for (Lanes& sum : sums) sum = Lanes{} + kRounding;
      for (std::size_t k = 0; k < span.count; ++k) {
        Lanes pixels;
        std::memcpy(&pixels, from + k * kRows, sizeof pixels);
        const auto weight = static_cast<std::uint32_t>(weights[k]);
        for (std::uint32_t c = 0; c < kChannels; ++c) sums[c] += ((pixels >> (8 * c)) & 0xffU) * weight;
      }
      // In two's complement, bit 31 marks a sum below 0, and bit 30 then one above 255.
      static_assert(kWeightBits + 8 == 30);
      if (overshoots)
        for (Lanes& sum : sums) {
          sum &= (sum >> 31U) - 1U;
          sum |= 0U - (sum >> 30U);
        }
      Lanes packed{};
      for (std::uint32_t c = 0; c < kChannels; ++c) packed |= ((sums[c] >> kWeightBits) & 0xffU) << (8 * c);
      std::uint32_t by_row[kRows];
      std::memcpy(by_row, &packed, sizeof packed);
      for (std::size_t r = 0; r < kRows; ++r) std::memcpy(to + r * out_row_bytes, &by_row[r], kChannels);
      to += kChannels;
    }
  }
}

template <class Lanes>
[[gnu::always_inline]] inline void horizontal_pass(const ImageView& image, const Axis& columns, std::uint8_t* out) {
  if (image.channels == 1)
    resample_strips<Lanes, 1>(image, columns, out);
  else
    resample_strips<Lanes, 3>(image, columns, out);
}

[[gnu::always_inline]] inline void vertical_pass(const ImageView& image, const Axis& rows, std::uint8_t* __restrict out) {
  const std::size_t row_bytes = std::size_t{image.width} * image.channels;
  const std::size_t top = rows.spans.front().first;
  std::vector<std::int32_t> row_sums(row_bytes);
  std::int32_t* __restrict const sums = row_sums.data();
  for (const Axis::Span& span : rows.spans) {
    std::fill_n(sums, row_bytes, kWeightOne / 2);
    for (std::size_t k = 0; k < span.count; ++k) {
      const std::int32_t weight = rows.weights[span.weights + k];
      const std::uint8_t* __restrict const row = image.pixels + row_bytes * (span.first + k - top);
      for (std::size_t i = 0; i < row_bytes; ++i) sums[i] += weight * row[i];
    }
    if (rows.overshoots)
      for (std::size_t i = 0; i < row_bytes; ++i) sums[i] = std::min(std::max(sums[i], 0), 255 * kWeightOne);
    for (std::size_t i = 0; i < row_bytes; ++i) out[i] = static_cast<std::uint8_t>(sums[i] >> kWeightBits);
    out += row_bytes;
  }
}

#if defined(__x86_64__)
// Not target_clones: its resolvers run before a sanitizer is ready for them.
bool uses_avx2(Instructions instructions) { return instructions == Instructions::kBest && __builtin_cpu_supports("avx2"); }

[[gnu::target("avx2")]] void horizontal_pass_avx2(const ImageView& image, const Axis& columns, std::uint8_t* out) {
  horizontal_pass<EightLanes>(image, columns, out);
}

[[gnu::target("avx2")]] void vertical_pass_avx2(const ImageView& image, const Axis& rows, std::uint8_t* out) {
  vertical_pass(image, rows, out);
}
#endif

}  // namespace

Axis make_axis(std::uint32_t old_size, std::uint32_t new_size, double from, double scale, ResizeFilter filter) {
  Axis axis;
  axis.overshoots = filter == ResizeFilter::kBicubic;
  axis.spans.reserve(new_size);
  const double widening = std::max(scale, 1.0);
  const double half_width = filter == ResizeFilter::kBicubic ? 2 * widening : widening;
  std::vector<double> raw;
  for (std::uint32_t i = 0; i < new_size; ++i) {
    const double centre = from + (i + 0.5) * scale;
    const auto first = static_cast<std::int64_t>(std::max(0.0, std::floor(centre - half_width + 0.5)));
    const auto end = static_cast<std::int64_t>(std::min<double>(old_size, std::floor(centre + half_width + 0.5)));
    raw.clear();
    double sum = 0;
    for (std::int64_t k = first; k < end; ++k) {
      raw.push_back(filter_weight(filter, std::abs((static_cast<double>(k) + 0.5 - centre) / widening)));
      sum += raw.back();
    }
    Axis::Span span{static_cast<std::uint32_t>(first), static_cast<std::uint32_t>(raw.size()), axis.weights.size()};
    std::int32_t rest = kWeightOne;
    std::size_t largest = 0;
    for (std::size_t k = 0; k < raw.size(); ++k) {
      axis.weights.push_back(static_cast<std::int32_t>(std::lround(raw[k] / sum * kWeightOne)));
      rest -= axis.weights.back();
      if (raw[k] > raw[largest]) largest = k;
    }
    axis.weights[span.weights + largest] += rest;
    axis.spans.push_back(span);
  }
  return axis;
}

void resample_horizontally(const ImageView& image, const Axis& columns, std::uint8_t* out,
                           [[maybe_unused]] Instructions instructions) {
#if defined(__x86_64__)
  if (image.height >= 8 && uses_avx2(instructions)) return horizontal_pass_avx2(image, columns, out);
#endif
  if (image.height >= 4)
    horizontal_pass<FourLanes>(image, columns, out);
  else
    horizontal_pass<std::uint32_t>(image, columns, out);
}

void resample_vertically(const ImageView& image, const Axis& rows, std::uint8_t* out,
                         [[maybe_unused]] Instructions instructions) {
#if defined(__x86_64__)
  if (uses_avx2(instructions)) return vertical_pass_avx2(image, rows, out);
#endif
  vertical_pass(image, rows, out);
}

}  // namespace tideline::image
