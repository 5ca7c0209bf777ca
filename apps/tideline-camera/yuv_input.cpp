#include "yuv_input.h"

#include <algorithm>
#include <array>
#include <cstdint>

namespace tideline::camera {
namespace {

// The weights of red, green and blue, times 2^16.
using ColourWeights = std::array<int, 3>;
constexpr ColourWeights kLumaWeights{16829, 33039, 6416};
constexpr ColourWeights kBlueWeights{-9714, -19070, 28784};
constexpr ColourWeights kRedWeights{28784, -24103, -4681};
constexpr unsigned kWeightBits = 16;
constexpr int kBlackLevel = 16, kNoColourLevel = 128;

// `sums` are those of 2^extra_bits pixels.
std::uint8_t weighted(const ColourWeights& weights, const std::array<int, 3>& sums, int level, unsigned extra_bits) {
  const unsigned bits = kWeightBits + extra_bits;
  const int rounded = weights[0] * sums[0] + weights[1] * sums[1] + weights[2] * sums[2] + ((2 * level + 1) << (bits - 1));
  return static_cast<std::uint8_t>(rounded >> bits);
}

struct RowPair {
  std::array<const std::uint8_t*, 2> pixels;
  std::array<std::uint8_t*, 2> luma;
  std::uint8_t* blue;
  std::uint8_t* red;
};

template <std::size_t kChannels>
void convert_rows(const RowPair rows, std::size_t width) {
  for (std::size_t x = 0; x < width; x += 2) {
    std::array<int, 3> sums{};
    for (std::size_t corner = 0; corner < 4; ++corner) {
      const std::uint8_t* const pixel = rows.pixels[corner / 2] + kChannels * std::min(x + corner % 2, width - 1);
      const std::array<int, 3> colour{pixel[0], pixel[kChannels / 2], pixel[kChannels - 1]};
      rows.luma[corner / 2][x + corner % 2] = weighted(kLumaWeights, colour, kBlackLevel, 0);
      for (std::size_t c = 0; c < sums.size(); ++c) sums[c] += colour[c];
    }
    rows.blue[x / 2] = weighted(kBlueWeights, sums, kNoColourLevel, 2);
    rows.red[x / 2] = weighted(kRedWeights, sums, kNoColourLevel, 2);
  }
}

}  // namespace

void YuvInput::convert(std::string_view pixels, AVFrame& planes) {
  const std::size_t row_bytes = width_ * channels_;
  const auto row_of = [&](int plane, std::size_t row) {
    return planes.data[plane] + static_cast<std::ptrdiff_t>(row) * planes.linesize[plane];
  };
  for (std::size_t y = 0; y < height_; y += 2) {
    const std::string_view both = pixels.substr(y * row_bytes, 2 * row_bytes);
    if (!previous_.empty() && std::string_view(previous_).substr(y * row_bytes, both.size()) == both) continue;
    const auto* const first = reinterpret_cast<const std::uint8_t*>(both.data());
    const RowPair rows{
        {first, first + both.size() - row_bytes}, {row_of(0, y), row_of(0, y + 1)}, row_of(1, y / 2), row_of(2, y / 2)};
    if (channels_ == 1)
      convert_rows<1>(rows, width_);
    else
      convert_rows<3>(rows, width_);
  }
  previous_ = pixels;
}

}  // namespace tideline::camera
