#include "background.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "runtime/camera/scaled_video.h"

namespace tideline::camera {
namespace {

constexpr int kCellSide = 4, kCellsInRow = Background::kBlockSide / kCellSide;
// In grey levels of a cell's mean: a block has moved, and it no longer shows what was sharpened.
constexpr int kMovedLevels = 8, kStaleLevels = 16;
// People who pause for a moment are not worth the bytes.
constexpr int kStillFramesMin = 10;
// What has passed over a block leaves it coarse. It is sharpened again after a longer rest, so that busy paths cost nothing.
constexpr int kWornFramesMin = 25;
// Over a long time, the whole image is sharpened at most once in so many frames.
constexpr double kRefreshFrames = 600;

template <class Cells>
bool cells_differ(const Cells& one, const Cells& other, int levels) {
  return !std::ranges::equal(one, other, [&](int a, int b) { return std::abs(a - b) <= levels * kCellSide * kCellSide; });
}

}  // namespace

Background::Background(int width, int height) : width_(width), height_(height) {
  if (std::min(width, height) < kBlockSide) return;
  for (int y = 0; y < height; y += kBlockSide)
    for (int x = 0; x < width; x += kBlockSide) blocks_.push_back({.corner = {x, y}, .still_frames = kStillFramesMin});
  credit_ = static_cast<double>(blocks_.size());
}

void Background::observe(Block& block, const std::uint8_t* luma, int stride) const {
  const std::uint8_t* row = luma + std::ptrdiff_t{std::min(block.corner.y, height_ - kBlockSide)} * stride +
                            std::min(block.corner.x, width_ - kBlockSide);
  Cells cells{};
  for (std::size_t first = 0; first < cells.size(); first += kCellsInRow) {
    std::array<std::int16_t, kBlockSide> columns{};
    for (int y = 0; y < kCellSide; ++y, row += stride)
      for (std::size_t x = 0; x < columns.size(); ++x) columns[x] = static_cast<std::int16_t>(columns[x] + row[x]);
    for (std::size_t x = 0; x < columns.size(); ++x)
      cells[first + x / kCellSide] = static_cast<std::int16_t>(cells[first + x / kCellSide] + columns[x]);
  }
  const bool has_moved = has_begun_ && cells_differ(cells, block.resting, kMovedLevels);
  if (has_moved || !has_begun_) block.resting = cells;
  block.still_frames = has_moved ? 0 : std::min(block.still_frames + 1, kWornFramesMin);
  block.is_worn = block.is_worn || has_moved;
}

std::vector<Background::Corner> Background::next(const std::uint8_t* luma, int stride) {
  for (Block& block : blocks_) observe(block, luma, stride);
  if (!std::exchange(has_begun_, true)) return {};
  const std::size_t count = blocks_.size(), most = (count + kSharpeningFrames - 1) / kSharpeningFrames;
  credit_ = std::min(credit_ + static_cast<double>(count) / kRefreshFrames, static_cast<double>(count));
  std::vector<Corner> chosen;
  for (std::size_t seen = 0; seen < count && chosen.size() < most && credit_ >= 1; ++seen) {
    Block& block = blocks_[std::exchange(cursor_, (cursor_ + 1) % count)];
    if (block.still_frames < kStillFramesMin) continue;
    const bool is_stale = !block.is_sharp || cells_differ(block.resting, block.sharpened, kStaleLevels);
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
