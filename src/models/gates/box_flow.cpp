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
// A window is found again if the mean squared difference that remains is at most this part of its variance.
constexpr float kMismatchMax = 0.5F;
// As parts of a box's width and height. Its edges hold background, and a person's legs move on their own.
constexpr std::array kFlowColumns{0.38F, 0.5F, 0.62F}, kFlowRows{0.22F, 0.38F, 0.54F};
// The search begins at the level where a box's longer side has kCoarseSide pixels, and ends where its shorter has kFineSide.
constexpr float kCoarseSide = 4, kFineSide = 8;

constexpr int kCellSide = 4;
// Noise and contrast are measured in tiles of so many cells a side.
constexpr int kTileSide = 6;
// Of a tile and its eight neighbours, the values at these places in rising order count. Three of the nine may lie on a strong
// edge, such as that of a dark corner, and up to six in the padding or the saturated part of a picture, which has no noise.
constexpr std::ptrdiff_t kContrastRank = 5, kNoiseRank = 6;
// Noise alone reaches this multiple of its measure in about one cell of a thousand.
constexpr float kNoiseFactor = 6;
// In grey levels. Rounding and video codecs change a noise-free picture by less.
constexpr float kChangeMin = 3;
// Shadows and reflections mostly stay below this part of the contrast.
constexpr float kDistinctShare = 0.4F;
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

// Improves `shift` for the window around that pixel. Nothing if it has no texture, or is not found again.
std::optional<FlowShift> refined_shift(const FlowLevel& from, const FlowLevel& to, int x, int y, FlowShift shift) {
  const auto before = window_at<kFlowSide + 2>(from, x - kFlowRadius - 1, y - kFlowRadius - 1);
  std::array<std::array<FlowShift, kFlowSide>, kFlowSide> gradients{};
  float xx = 0, xy = 0, yy = 0, sum = 0, squares = 0;
  for (std::size_t v = 0; v < kFlowSide; ++v)
    for (std::size_t u = 0; u < kFlowSide; ++u) {
      const FlowShift gradient{(before[v + 1][u + 2] - before[v + 1][u]) / 2, (before[v + 2][u + 1] - before[v][u + 1]) / 2};
      gradients[v][u] = gradient;
      xx += gradient.x * gradient.x;
      xy += gradient.x * gradient.y;
      yy += gradient.y * gradient.y;
      sum += before[v + 1][u + 1];
      squares += before[v + 1][u + 1] * before[v + 1][u + 1];
    }
  const float determinant = xx * yy - xy * xy;
  if (determinant <= 0) return std::nullopt;
  float mismatch = 0;
  for (int iteration = 0; iteration < kFlowIterationsMax; ++iteration) {
    const float left = std::floor(shift.x), top = std::floor(shift.y), right_part = shift.x - left, lower_part = shift.y - top;
    const auto after =
        window_at<kFlowSide + 1>(to, x - kFlowRadius + static_cast<int>(left), y - kFlowRadius + static_cast<int>(top));
    FlowShift error;
    mismatch = 0;
    for (std::size_t v = 0; v < kFlowSide; ++v)
      for (std::size_t u = 0; u < kFlowSide; ++u) {
        const float upper = after[v][u] + right_part * (after[v][u + 1] - after[v][u]);
        const float lower = after[v + 1][u] + right_part * (after[v + 1][u + 1] - after[v + 1][u]);
        const float difference = before[v + 1][u + 1] - (upper + lower_part * (lower - upper));
        mismatch += difference * difference;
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
  if (mismatch > kMismatchMax * (squares - sum * sum / (kFlowSide * kFlowSide))) return std::nullopt;
  return shift;
}

// From the level `coarsest` down to `finest`. Nothing if the point is not found again on that one.
std::optional<FlowShift> flow_at(const FlowFrame& from, const FlowFrame& to, float x, float y, std::size_t coarsest,
                                 std::size_t finest) {
  FlowShift flow;
  for (std::size_t level = coarsest + 1; level-- > finest;) {
    const auto scale = static_cast<float>(1U << level);
    if (const auto found = refined_shift(from.level(level), to.level(level), static_cast<int>(x / scale),
                                         static_cast<int>(y / scale), {flow.x / scale, flow.y / scale}))
      flow = {found->x * scale, found->y * scale};
    else if (level == finest)
      return std::nullopt;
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

struct ChangeTile {
  // The darkest and the brightest cell in each frame.
  std::array<std::uint8_t, 2> darkest{255, 255}, brightest{0, 0};
  int roughness = 0, cells = 0;

  float contrast() const { return static_cast<float>(std::max(brightest[0] - darkest[0], brightest[1] - darkest[1])); }
  float noise() const { return static_cast<float>(roughness) / static_cast<float>(4 * cells); }
};

struct FrameDifference {
  int columns = 0, rows = 0;  // of tiles
  std::vector<ChangeTile> tiles;
  std::vector<int> sums;  // of the differences of each cell's four quarters

  // The value at `rank` among that tile and its neighbours. Beyond the frame, its edge is repeated.
  float around(int column, int row, float (ChangeTile::*measure)() const, std::ptrdiff_t rank) const {
    std::array<float, 9> values{};
    std::size_t next = 0;
    for (int y = row - 1; y <= row + 1; ++y)
      for (int x = column - 1; x <= column + 1; ++x)
        values[next++] = (tiles[std::clamp(y, 0, rows - 1) * columns + std::clamp(x, 0, columns - 1)].*measure)();
    std::ranges::nth_element(values, values.begin() + rank);
    return values[rank];
  }
};

FrameDifference difference_of(const FlowFrame& a, const FlowFrame& b) {
  const FlowLevel &quarters = a.level(1), &cells = a.level(2);
  const auto difference_at = [&](int x, int y) {
    const std::size_t i = std::min(y, quarters.height - 1) * quarters.width + std::min(x, quarters.width - 1);
    return quarters.pixels[i] - b.level(1).pixels[i];
  };
  FrameDifference made{.columns = (cells.width + kTileSide - 1) / kTileSide, .rows = (cells.height + kTileSide - 1) / kTileSide};
  made.tiles.resize(static_cast<std::size_t>(made.columns) * static_cast<std::size_t>(made.rows));
  made.sums.resize(cells.pixels.size());
  std::size_t cell = 0;
  for (int y = 0; y < cells.height; ++y)
    for (int x = 0; x < cells.width; ++x, ++cell) {
      const int falling = difference_at(2 * x, 2 * y) + difference_at(2 * x + 1, 2 * y + 1);
      const int rising = difference_at(2 * x + 1, 2 * y) + difference_at(2 * x, 2 * y + 1);
      made.sums[cell] = falling + rising;
      ChangeTile& tile = made.tiles[y / kTileSide * made.columns + x / kTileSide];
      // Noise sets the two diagonals apart as much as it changes their sum. An object hardly does.
      tile.roughness += std::abs(falling - rising);
      ++tile.cells;
      const std::array greys{cells.pixels[cell], b.level(2).pixels[cell]};
      for (std::size_t i = 0; i < greys.size(); ++i) {
        tile.darkest[i] = std::min(tile.darkest[i], greys[i]);
        tile.brightest[i] = std::max(tile.brightest[i], greys[i]);
      }
    }
  return made;
}

}  // namespace

FlowFrame::FlowFrame(const ImageView& grey) {
  levels_[0] = {static_cast<int>(grey.width), static_cast<int>(grey.height),
                std::vector(grey.pixels, grey.pixels + std::size_t{grey.width} * grey.height)};
  for (std::size_t i = 1; i < kLevels; ++i) levels_[i] = halved(levels_[i - 1]);
}

std::vector<bool> move_boxes(const FlowFrame& from, const FlowFrame& to, std::span<Box> boxes) {
  const auto frame_width = static_cast<float>(from.level(0).width), frame_height = static_cast<float>(from.level(0).height);
  std::vector<float> across, down;
  std::vector<bool> is_found;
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
    is_found.push_back(!across.empty());
    if (across.empty()) continue;
    const float x = median_of(across), y = median_of(down);
    box = {box.x1 + x, box.y1 + y, box.x2 + x, box.y2 + y, box.score, box.label};
  }
  return is_found;
}

CellDifferences::CellDifferences(const FlowFrame& a, const FlowFrame& b)
    : width_(a.level(2).width), height_(a.level(2).height), changes_(a.level(2).pixels.size(), Change::kNone) {
  const FrameDifference difference = difference_of(a, b);
  const std::vector<int>& sums = difference.sums;
  for (int row = 0; row < difference.rows; ++row)
    for (int column = 0; column < difference.columns; ++column) {
      const float faint = std::max(kChangeMin, kNoiseFactor * difference.around(column, row, &ChangeTile::noise, kNoiseRank));
      const float distinct = kDistinctShare * difference.around(column, row, &ChangeTile::contrast, kContrastRank);
      for (int y = row * kTileSide; y < std::min((row + 1) * kTileSide, height_); ++y)
        for (int x = column * kTileSide; x < std::min((column + 1) * kTileSide, width_); ++x) {
          // A change of exposure and a soft shadow are the same in neighbouring cells. An object has an outline.
          const std::size_t cell = y * width_ + x;
          const int across = x + 1 < width_ ? std::abs(sums[cell] - sums[cell + 1]) : 0;
          const int down = y + 1 < height_ ? std::abs(sums[cell] - sums[cell + width_]) : 0;
          const float levels = static_cast<float>(std::max(across, down)) / 4;
          if (levels >= faint) changes_[cell] = levels >= distinct ? Change::kDistinct : Change::kFaint;
        }
    }
}

std::size_t CellDifferences::count(Change least) const {
  return static_cast<std::size_t>(std::ranges::count_if(changes_, [&](Change change) { return change >= least; }));
}

void CellDifferences::explain(const Box& box) {
  // fmax() and fmin() drop a NaN.
  const auto cell_of = [](float pixel, int cells) {
    return static_cast<int>(std::fmin(std::fmax(std::round(pixel / kCellSide), 0.0F), static_cast<float>(cells)));
  };
  // A cell holds its right and lower edge, so those before the box hold a part of its outline.
  const int left = cell_of(box.x1 - kAroundPixels - kCellSide, width_), right = cell_of(box.x2 + kAroundPixels, width_);
  const int top = cell_of(box.y1 - kAroundPixels - kCellSide, height_), bottom = cell_of(box.y2 + kAroundPixels, height_);
  for (int y = top; left < right && y < bottom; ++y)
    std::fill_n(changes_.begin() + std::ptrdiff_t{y} * width_ + left, right - left, Change::kNone);
}

}  // namespace tideline
