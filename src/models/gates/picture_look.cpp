#include "models/gates/picture_look.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <numbers>

#include "core/image/image.h"

namespace tideline {
namespace {

constexpr std::size_t kPixels = 32;  // of a side, for the hash
constexpr std::size_t kWaves = 8;

// cos((2x + 1) u pi / 2n) for u = 1 to 8.
std::array<std::array<double, kPixels>, kWaves> make_waves() {
  std::array<std::array<double, kPixels>, kWaves> waves{};
  for (std::size_t u = 0; u < kWaves; ++u)
    for (std::size_t x = 0; x < kPixels; ++x)
      waves[u][x] = std::cos(static_cast<double>((2 * x + 1) * (u + 1)) * std::numbers::pi / (2.0 * kPixels));
  return waves;
}

// The amplitude, in grey levels, that half of the frequencies of a picture with structure exceed. Rounding and compression leave
// less in a picture without any.
constexpr double kStructureAmplitude = 0.1;

void set_hash(const ImageView& image, PictureLook& look) {
  static const auto waves = make_waves();
  std::array<std::array<double, kPixels>, kWaves> rows{};
  for (std::size_t y = 0; y < kPixels; ++y)
    for (std::size_t u = 0; u < kWaves; ++u)
      for (std::size_t x = 0; x < kPixels; ++x) rows[u][y] += waves[u][x] * image.pixels[y * kPixels + x];
  std::array<double, kWaves * kWaves> parts{};
  for (std::size_t v = 0; v < kWaves; ++v)
    for (std::size_t u = 0; u < kWaves; ++u) {
      double& part = parts[v * kWaves + u];
      for (std::size_t y = 0; y < kPixels; ++y) part += waves[v][y] * rows[u][y];
      // What rounding leaves where there is nothing is no structure.
      part = std::round(part);
    }
  std::array<double, kWaves* kWaves> sorted = parts;
  std::nth_element(sorted.begin(), sorted.begin() + sorted.size() / 2, sorted.end());
  const double median = sorted[sorted.size() / 2];
  for (std::size_t i = 0; i < parts.size(); ++i) look.hash |= std::uint64_t{parts[i] > median ? 1U : 0U} << i;
  const auto is_strong = [](double part) { return std::abs(part) > kStructureAmplitude * kPixels * kPixels / 4; };
  look.has_structure = 2 * std::ranges::count_if(parts, is_strong) >= std::ssize(parts);
}

std::uint64_t pack_geometry(std::uint64_t width, std::uint64_t height, std::span<const std::byte> file) {
  return (width << 34) | (height << 4) | static_cast<std::uint64_t>(exif_orientation(file));
}

std::uint8_t nearest_level(double value) { return static_cast<std::uint8_t>(std::clamp(std::lround(value), 0L, 255L)); }

}  // namespace

std::uint64_t picture_geometry(std::span<const std::byte> file) {
  const auto info = image_info(file);
  return info ? pack_geometry(info->width, info->height, file) : 0;
}

Result<PictureLook> look_at(std::span<const std::byte> file) {
  TIDELINE_TRY(const ImageInfo picture, image_info(file));
  // At least two decoded pixels for each one of the summary along a side, so that the resize filter still decides its values.
  const auto reduction_max = static_cast<std::uint32_t>(std::min(picture.width, picture.height) / (2 * PictureLook::kSide));
  TIDELINE_TRY(const Image decoded, decode_image(file, PixelOrder::kRgb, reduction_max));
  TIDELINE_TRY(const Image small, resize_image(decoded.view(), PictureLook::kSide, PictureLook::kSide, Fit::kStretch));
  const std::uint64_t longer = std::max(picture.width, picture.height);
  const auto percent = [longer](std::uint64_t side) { return (100 * side + longer / 2) / longer; };
  PictureLook look{.geometry = pack_geometry(picture.width, picture.height, file),
                   .proportions = pack_geometry(percent(picture.width), percent(picture.height), file)};
  const std::uint8_t* rgb = small.view().pixels;
  for (std::size_t i = 0; i < look.grey.size(); ++i, rgb += 3) {
    // ITU-R BT.601 at full range.
    const double luma = 0.299 * rgb[0] + 0.587 * rgb[1] + 0.114 * rgb[2];
    look.grey[i] = nearest_level(luma);
    look.chroma[0][i] = nearest_level(128 + 0.564 * (rgb[2] - luma));
    look.chroma[1][i] = nearest_level(128 + 0.713 * (rgb[0] - luma));
  }
  const ImageView grey{PictureLook::kSide, PictureLook::kSide, 1, look.grey.data()};
  TIDELINE_TRY(const Image smaller, resize_image(grey, kPixels, kPixels, Fit::kStretch));
  set_hash(smaller.view(), look);
  return look;
}

double difference(const PictureLook& a, const PictureLook& b) {
  std::uint64_t sum = 0;
  for (std::size_t i = 0; i < a.grey.size(); ++i) {
    const int apart = int{a.grey[i]} - int{b.grey[i]};
    sum += static_cast<std::uint64_t>(apart * apart);
  }
  return static_cast<double>(sum) / (255.0 * 255.0 * static_cast<double>(a.grey.size()));
}

std::uint32_t distance(std::uint64_t a, std::uint64_t b) { return static_cast<std::uint32_t>(std::popcount(a ^ b)); }

}  // namespace tideline
