#include "background.h"

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <utility>

#include "runtime/camera/scaled_video.h"

namespace tideline::camera {
namespace {

constexpr int kCellSide = 4, kCellPixels = kCellSide * kCellSide;
constexpr std::size_t kCellsInRow = Background::kBlockSide / kCellSide;
// In grey levels of a cell's mean, at full contrast: a block has moved, and it no longer shows what was sharpened.
constexpr int kMovedLevels = 8, kStaleLevels = 16;
// People who pause for a moment are not worth the bytes.
constexpr int kStillFramesMin = 10;
// What has passed over a block leaves it coarse. It is sharpened again after a longer rest, so that busy paths cost nothing.
constexpr int kWornFramesMin = 25;
// Over a long time, the whole image is sharpened at most once in so many frames.
constexpr double kRefreshFrames = 600;
// In a clear scene, a tenth of the blocks has a texture of this many grey levels or more.
constexpr double kOrdinaryTexture = 40, kTexturedShare = 0.1;
constexpr double kContrastMin = 1.0 / 8;

// The widest range of a row of cells or of a column, whichever is less. The straight edge of a letterbox thus adds nothing.
template <class Cells>
int texture_of(const Cells& cells) {
  int across = 0, down = 0;
  for (std::size_t line = 0; line < kCellsInRow; ++line)
    for (std::size_t i = 1; i < kCellsInRow; ++i)
      for (std::size_t j = 0; j < i; ++j) {
        across = std::max(across, std::abs(cells[line * kCellsInRow + i] - cells[line * kCellsInRow + j]));
        down = std::max(down, std::abs(cells[i * kCellsInRow + line] - cells[j * kCellsInRow + line]));
      }
  return std::min(across, down);
}

}  // namespace

Background::Background(int width, int height) : width_(width), height_(height) {
  if (std::min(width, height) < kBlockSide) return;
  for (int y = 0; y < height; y += kBlockSide)
    for (int x = 0; x < width; x += kBlockSide) blocks_.push_back({.corner = {x, y}, .still_frames = kStillFramesMin});
  credit_ = static_cast<double>(blocks_.size());
}

Background::Cells Background::cells_at(Corner corner, const std::uint8_t* luma, int stride) const {
  const std::uint8_t* row =
      luma + std::ptrdiff_t{std::min(corner.y, height_ - kBlockSide)} * stride + std::min(corner.x, width_ - kBlockSide);
  Cells cells{};
  for (std::size_t first = 0; first < cells.size(); first += kCellsInRow) {
    std::array<std::int16_t, kBlockSide> columns{};
    for (int y = 0; y < kCellSide; ++y, row += stride)
      for (std::size_t x = 0; x < columns.size(); ++x) columns[x] = static_cast<std::int16_t>(columns[x] + row[x]);
    for (std::size_t x = 0; x < columns.size(); ++x)
      cells[first + x / kCellSide] = static_cast<std::int16_t>(cells[first + x / kCellSide] + columns[x]);
  }
  return cells;
}

double Background::measure_contrast() const {
  std::vector<int> textures;
  // Padding has none.
  for (const Block& block : blocks_)
    if (const int texture = texture_of(block.cells); texture > 0) textures.push_back(texture);
  if (textures.empty()) return 1;
  const auto typical = textures.begin() + static_cast<std::ptrdiff_t>(kTexturedShare * static_cast<double>(textures.size()));
  std::ranges::nth_element(textures, typical, std::greater());
  return std::clamp(*typical / (kOrdinaryTexture * kCellPixels), kContrastMin, 1.0);
}

bool Background::differ(const Cells& one, const Cells& other, int levels) const {
  const auto most = static_cast<int>(contrast_ * levels * kCellPixels);
  return !std::ranges::equal(one, other, [most](int a, int b) { return std::abs(a - b) <= most; });
}

void Background::observe(Block& block) const {
  const bool has_moved = has_begun_ && differ(block.cells, block.resting, kMovedLevels);
  if (has_moved || !has_begun_) block.resting = block.cells;
  block.still_frames = has_moved ? 0 : std::min(block.still_frames + 1, kWornFramesMin);
  block.is_worn = block.is_worn || has_moved;
}

std::vector<Background::Corner> Background::next(const std::uint8_t* luma, int stride) {
  for (Block& block : blocks_) block.cells = cells_at(block.corner, luma, stride);
  contrast_ = measure_contrast();
  for (Block& block : blocks_) observe(block);
  if (!std::exchange(has_begun_, true)) return {};
  const std::size_t count = blocks_.size(), most = (count + kSharpeningFrames - 1) / kSharpeningFrames;
  credit_ = std::min(credit_ + static_cast<double>(count) / kRefreshFrames, static_cast<double>(count));
  std::vector<Corner> chosen;
  for (std::size_t seen = 0; seen < count && chosen.size() < most && credit_ >= 1; ++seen) {
    Block& block = blocks_[std::exchange(cursor_, (cursor_ + 1) % count)];
    if (block.still_frames < kStillFramesMin) continue;
    const bool is_stale = !block.is_sharp || differ(block.resting, block.sharpened, kStaleLevels);
    if (!is_stale && !(block.is_worn && block.still_frames >= kWornFramesMin)) continue;
    block.is_worn = false;
    block.sharpened = block.resting;
    block.is_sharp = true;
    credit_ -= 1;
    chosen.push_back(block.corner);
  }
  return chosen;
}

}  // namespace tideline::camera
