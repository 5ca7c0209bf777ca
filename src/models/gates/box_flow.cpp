#include "models/gates/box_flow.h"

#include <algorithm>
#include <cmath>
#include <optional>

namespace tideline {
namespace {

using FlowLevel = FlowFrame::Level;

constexpr int kFlowRadius = 4, kFlowSide = 2 * kFlowRadius + 1;
constexpr int kFlowIterationsMax = 8;
// In pixels of a level.
constexpr float kFlowPrecision = 0.05F;
// The least mean squared gradient of a window in any direction, in grey levels per pixel. Below it, noise decides the flow.
constexpr float kTextureMin = 1;
// As parts of a box's width and height. Its edges hold background, and a person's legs move on their own.
constexpr std::array kFlowColumns{0.38F, 0.5F, 0.62F}, kFlowRows{0.22F, 0.38F, 0.54F};
// The search begins at the level where a box's longer side has kCoarseSide pixels, and ends where its shorter has kFineSide.
constexpr float kCoarseSide = 4, kFineSide = 8;

constexpr int kCellSide = 4;
// Limbs and the error of the flow reach beyond a box.
constexpr float kAroundPixels = 3;

struct FlowShift {
  float x = 0, y = 0;
};

FlowLevel halved(const FlowLevel& from) {
  FlowLevel to{(from.width + 1) / 2, (from.height + 1) / 2, {}};
  to.pixels.resize(static_cast<std::size_t>(to.width) * static_cast<std::size_t>(to.height));
  std::uint8_t* made = to.pixels.data();
  for (int y = 0; y < to.height; ++y) {
    const std::uint8_t* const upper = from.pixels.data() + std::ptrdiff_t{2} * y * from.width;
    const std::uint8_t* const lower = 2 * y + 1 < from.height ? upper + from.width : upper;
    for (int x = 0; x + 1 < from.width; x += 2)
      *made++ = static_cast<std::uint8_t>((upper[x] + upper[x + 1] + lower[x] + lower[x + 1] + 2) / 4);
    if (from.width % 2 == 1) *made++ = static_cast<std::uint8_t>((upper[from.width - 1] + lower[from.width - 1] + 1) / 2);
  }
  return to;
}

// The square of pixels from (left, top) on. Beyond the frame, its edge is repeated.
template <std::size_t kSide>
std::array<std::array<float, kSide>, kSide> window_at(const FlowLevel& level, int left, int top) {
  std::array<int, kSide> columns{};
  for (int& column : columns) column = std::clamp(left++, 0, level.width - 1);
  std::array<std::array<float, kSide>, kSide> window{};
  for (std::array<float, kSide>& row : window) {
    const std::uint8_t* const pixels = level.pixels.data() + std::ptrdiff_t{std::clamp(top++, 0, level.height - 1)} * level.width;
    for (std::size_t x = 0; x < kSide; ++x) row[x] = pixels[columns[x]];
  }
  return window;
}

// Improves `shift` for the window around that pixel. Nothing if it has too little texture.
std::optional<FlowShift> refined_shift(const FlowLevel& from, const FlowLevel& to, int x, int y, FlowShift shift) {
  const auto before = window_at<kFlowSide + 2>(from, x - kFlowRadius - 1, y - kFlowRadius - 1);
  std::array<std::array<FlowShift, kFlowSide>, kFlowSide> gradients{};
  float xx = 0, xy = 0, yy = 0;
  for (std::size_t v = 0; v < kFlowSide; ++v)
    for (std::size_t u = 0; u < kFlowSide; ++u) {
      const FlowShift gradient{(before[v + 1][u + 2] - before[v + 1][u]) / 2, (before[v + 2][u + 1] - before[v][u + 1]) / 2};
      gradients[v][u] = gradient;
      xx += gradient.x * gradient.x;
      xy += gradient.x * gradient.y;
      yy += gradient.y * gradient.y;
    }
  const float smaller_eigenvalue = (xx + yy - std::hypot(xx - yy, 2 * xy)) / 2, determinant = xx * yy - xy * xy;
  if (smaller_eigenvalue < kTextureMin * kFlowSide * kFlowSide) return std::nullopt;
  for (int iteration = 0; iteration < kFlowIterationsMax; ++iteration) {
    const float left = std::floor(shift.x), top = std::floor(shift.y), right_part = shift.x - left, lower_part = shift.y - top;
    const auto after =
        window_at<kFlowSide + 1>(to, x - kFlowRadius + static_cast<int>(left), y - kFlowRadius + static_cast<int>(top));
    FlowShift error;
    for (std::size_t v = 0; v < kFlowSide; ++v)
      for (std::size_t u = 0; u < kFlowSide; ++u) {
        const float upper = after[v][u] + right_part * (after[v][u + 1] - after[v][u]);
        const float lower = after[v + 1][u] + right_part * (after[v + 1][u + 1] - after[v + 1][u]);
        const float difference = before[v + 1][u + 1] - (upper + lower_part * (lower - upper));
        error.x += difference * gradients[v][u].x;
        error.y += difference * gradients[v][u].y;
      }
    // The gradients say nothing about places beyond the window.
    const auto bounded = [](float step) { return std::clamp<float>(step, -kFlowRadius, kFlowRadius); };
    const FlowShift step{bounded((yy * error.x - xy * error.y) / determinant),
                         bounded((xx * error.y - xy * error.x) / determinant)};
    shift = {shift.x + step.x, shift.y + step.y};
    if (std::abs(step.x) + std::abs(step.y) < kFlowPrecision) break;
  }
  return shift;
}

// From the level `coarsest` down to `finest`. Nothing if none has texture there.
std::optional<FlowShift> flow_at(const FlowFrame& from, const FlowFrame& to, float x, float y, std::size_t coarsest,
                                 std::size_t finest) {
  std::optional<FlowShift> flow;
  for (std::size_t level = coarsest + 1; level-- > finest;) {
    const auto scale = static_cast<float>(1U << level);
    const FlowShift guess = flow.value_or(FlowShift());
    if (const auto found = refined_shift(from.level(level), to.level(level), static_cast<int>(x / scale),
                                         static_cast<int>(y / scale), {guess.x / scale, guess.y / scale}))
      flow = FlowShift{found->x * scale, found->y * scale};
  }
  return flow;
}

// The coarsest level at which `side` still has `pixels`.
std::size_t level_for(float side, float pixels) {
  std::size_t level = 0;
  while (level + 1 < FlowFrame::kLevels && side >= pixels * static_cast<float>(2U << level)) ++level;
  return level;
}

float median_of(std::vector<float>& values) {
  const auto middle = values.begin() + std::ssize(values) / 2;
  std::ranges::nth_element(values, middle);
  return *middle;
}

}  // namespace

FlowFrame::FlowFrame(const ImageView& grey) {
  levels_[0] = {static_cast<int>(grey.width), static_cast<int>(grey.height),
                std::vector(grey.pixels, grey.pixels + std::size_t{grey.width} * grey.height)};
  for (std::size_t i = 1; i < kLevels; ++i) levels_[i] = halved(levels_[i - 1]);
}

void move_boxes(const FlowFrame& from, const FlowFrame& to, std::span<Box> boxes) {
  const auto frame_width = static_cast<float>(from.level(0).width), frame_height = static_cast<float>(from.level(0).height);
  std::vector<float> across, down;
  for (Box& box : boxes) {
    const float width = box.x2 - box.x1, height = box.y2 - box.y1;
    const std::size_t coarsest = level_for(std::max(width, height), kCoarseSide);
    const std::size_t finest = std::min(coarsest, level_for(std::min(width, height), kFineSide));
    across.clear();
    down.clear();
    for (const float row : kFlowRows)
      for (const float column : kFlowColumns) {
        const float x = box.x1 + column * width, y = box.y1 + row * height;
        // Each comparison is false for NaN.
        if (!(x >= 0 && x < frame_width && y >= 0 && y < frame_height)) continue;
        if (const std::optional<FlowShift> flow = flow_at(from, to, x, y, coarsest, finest)) {
          across.push_back(flow->x);
          down.push_back(flow->y);
        }
      }
    if (across.empty()) continue;
    const float x = median_of(across), y = median_of(down);
    box = {box.x1 + x, box.y1 + y, box.x2 + x, box.y2 + y, box.score, box.label};
  }
}

CellDifferences::CellDifferences(const FlowFrame& a, const FlowFrame& b) : width_(a.level(2).width), height_(a.level(2).height) {
  // Halving once averages the noise. The differences are halved again, so that they do not cancel.
  FlowLevel differences = a.level(1);
  const std::vector<std::uint8_t>& other = b.level(1).pixels;
  std::ranges::transform(differences.pixels, other, differences.pixels.begin(),
                         [](std::uint8_t x, std::uint8_t y) { return static_cast<std::uint8_t>(x > y ? x - y : y - x); });
  differences_ = halved(differences).pixels;
  // Less light makes the same object a smaller difference. The limit keeps the noise of black cells from counting.
  constexpr int kLitGrey = 100, kDarkestGrey = 16;
  for (std::size_t i = 0; i < differences_.size(); ++i) {
    const int grey = std::clamp<int>(std::max(a.level(2).pixels[i], b.level(2).pixels[i]), kDarkestGrey, kLitGrey);
    differences_[i] = static_cast<std::uint8_t>(std::min(differences_[i] * kLitGrey / grey, 255));
  }
}

std::size_t CellDifferences::count(std::uint8_t levels) const {
  return static_cast<std::size_t>(std::ranges::count_if(differences_, [&](std::uint8_t cell) { return cell >= levels; }));
}

void CellDifferences::explain(std::span<const Box> boxes) {
  // fmax() and fmin() drop a NaN.
  const auto cell_of = [](float pixel, int cells) {
    return static_cast<int>(std::fmin(std::fmax(std::round(pixel / kCellSide), 0.0F), static_cast<float>(cells)));
  };
  for (const Box& box : boxes) {
    const int left = cell_of(box.x1 - kAroundPixels, width_), right = cell_of(box.x2 + kAroundPixels, width_);
    for (int y = cell_of(box.y1 - kAroundPixels, height_); left < right && y < cell_of(box.y2 + kAroundPixels, height_); ++y)
      std::fill_n(differences_.begin() + std::ptrdiff_t{y} * width_ + left, right - left, 0);
  }
}

}  // namespace tideline
