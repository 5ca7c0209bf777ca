#include "core/image/draw.h"

#include <algorithm>
#include <cmath>
#include <ranges>

#include "core/image/letters.h"

namespace tideline {
namespace {

// More hide the picture, and a hostile answer may have any number.
constexpr std::size_t kMarksMax = 200;

using Colour = std::array<std::uint8_t, 3>;

// Far apart from each other and from most of what cameras see; white letters can be read on each.
constexpr std::array<Colour, 8> kColours{
    {{200, 30, 30}, {20, 110, 200}, {15, 125, 60}, {190, 80, 0}, {130, 50, 180}, {0, 120, 130}, {180, 20, 110}, {100, 90, 20}}};
constexpr Colour kInk{255, 255, 255};

Colour colour_of(std::string_view kind) {
  std::uint32_t sum = 2'166'136'261U;  // FNV-1a: the same colour on every machine and in every run
  for (const char each : kind) sum = (sum ^ static_cast<unsigned char>(each)) * 16'777'619U;
  return kColours[sum % kColours.size()];
}

class Canvas {
 public:
  explicit Canvas(Image& image)
      : width_(static_cast<int>(image.width)),
        height_(static_cast<int>(image.height)),
        pixels_(reinterpret_cast<std::uint8_t*>(image.pixels.data())),
        stroke_(std::max(2, std::min(width_, height_) / 240)),
        letters_(std::clamp(std::min(width_, height_) / 24, 14, 80)) {}

  void fill(int left, int top, int right, int bottom, const Colour& colour) {
    left = std::clamp(left, 0, width_);
    right = std::clamp(right, 0, width_);
    for (int y = std::clamp(top, 0, height_); y < std::clamp(bottom, 0, height_); ++y)
      for (int x = left; x < right; ++x) std::copy(colour.begin(), colour.end(), pixel(x, y));
  }

  void line(const std::array<double, 2>& from, const std::array<double, 2>& to, const Colour& colour) {
    const double length = std::max(std::abs(to[0] - from[0]), std::abs(to[1] - from[1]));
    const int steps = static_cast<int>(std::ceil(length));
    for (int step = 0; step <= steps; ++step) {
      const double along = steps == 0 ? 0 : static_cast<double>(step) / steps;
      const int x = static_cast<int>(std::lround(std::lerp(from[0], to[0], along))) - stroke_ / 2;
      const int y = static_cast<int>(std::lround(std::lerp(from[1], to[1], along))) - stroke_ / 2;
      fill(x, y, x + stroke_, y + stroke_, colour);
    }
  }

  // White on the colour, moved so that it lies in the picture; returns the row below it.
  int text(int left, int top, const std::string& words, const Colour& colour) {
    const int border = std::max(2, letters_ / 6);
    const int width_max = width_ - 2 * border;
    const image::Lettering letters =
        image::letter(words, static_cast<std::uint32_t>(letters_), static_cast<std::uint32_t>(std::max(0, width_max)));
    if (letters.width == 0) return top;
    const int width = static_cast<int>(letters.width) + 2 * border;
    left = std::clamp(left, 0, std::max(0, width_ - width));
    top = std::clamp(top, 0, std::max(0, height_ - letters_));
    fill(left, top, left + width, top + letters_, colour);
    for (int row = 0; row < letters_ && top + row < height_; ++row)
      for (int column = 0; column < static_cast<int>(letters.width); ++column) {
        const int shade = letters.shades[static_cast<std::size_t>(row) * letters.width + static_cast<std::size_t>(column)];
        const int x = left + border + column;
        if (shade == 0 || x >= width_) continue;
        std::uint8_t* const to = pixel(x, top + row);
        for (std::size_t i = 0; i < 3; ++i) to[i] = static_cast<std::uint8_t>((to[i] * (255 - shade) + kInk[i] * shade) / 255);
      }
    return top + letters_;
  }

  std::array<double, 2> inside(const std::array<double, 2>& corner) const {
    return {std::clamp(corner[0], 0.0, static_cast<double>(width_)), std::clamp(corner[1], 0.0, static_cast<double>(height_))};
  }
  int letters() const { return letters_; }
  int stroke() const { return stroke_; }

 private:
  std::uint8_t* pixel(int x, int y) const {
    return pixels_ + 3 * (static_cast<std::size_t>(y) * static_cast<std::size_t>(width_) + static_cast<std::size_t>(x));
  }

  const int width_;
  const int height_;
  std::uint8_t* const pixels_;
  const int stroke_;
  const int letters_;
};

bool is_finite(const std::vector<std::array<double, 2>>& corners) {
  return std::all_of(corners.begin(), corners.end(),
                     [](const std::array<double, 2>& corner) { return std::isfinite(corner[0]) && std::isfinite(corner[1]); });
}

}  // namespace

void draw_marks(Image& image, std::span<const PictureMark> marks) {
  if (image.width == 0 || image.height == 0) return;
  marks = marks.first(std::min(marks.size(), kMarksMax));
  Canvas canvas(image);
  for (const PictureMark& mark : marks) {
    if (!is_finite(mark.corners)) continue;
    for (std::size_t i = 0; i < mark.corners.size(); ++i)
      canvas.line(canvas.inside(mark.corners[i]), canvas.inside(mark.corners[(i + 1) % mark.corners.size()]),
                  colour_of(mark.kind));
  }
  // Names lie over all lines, the best one's on top.
  int below = 0;
  for (const PictureMark& mark : std::views::reverse(marks)) {
    if (mark.corners.empty() || !is_finite(mark.corners)) continue;
    const std::array<double, 2> corner = canvas.inside(mark.corners.front());
    const int left = static_cast<int>(corner[0]) - canvas.stroke() / 2;
    const int top = static_cast<int>(corner[1]) - canvas.stroke() / 2;
    // Above the frame where there is room, else in it.
    canvas.text(left, top >= canvas.letters() ? top - canvas.letters() : top, mark.text, colour_of(mark.kind));
  }
  for (const PictureMark& mark : marks)
    if (mark.corners.empty()) below = canvas.text(0, below, mark.text, colour_of(mark.kind));
}

}  // namespace tideline
