#include "changed_blocks.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "runtime/camera/scaled_video.h"

namespace tideline::camera {
namespace {

constexpr int kCellSide = 4, kCellPixels = kCellSide * kCellSide, kBlockCells = ChangedBlocks::kBlockSide / kCellSide;
// In grey levels of a cell's mean. Noise raises it, to so many standard deviations.
constexpr int kChangeLevels = 4;
constexpr int kNoiseDeviations = 3;
// A change of so many times the threshold is no noise, even in single pixels or one cell.
constexpr int kDistinctFactor = 3;
// Connected cells. Fewer than the first are noise, unless they are distinct. Fewer than the second count only if the next frame
// has them too: insects and drops have moved on by then.
constexpr int kPatchCellsMin = 3;
constexpr int kObjectCellsMin = 8;
// In grey levels. Each halving below it halves the coding error, which takes six steps of the quantiser.
constexpr int kFullContrast = 100;
constexpr int kStepsPerHalving = 6;
constexpr int kCautiousQuantiser = 26;
// Finer ones would code the camera's noise.
constexpr int kFinestQuantiser = 16;
constexpr int kFinerStepsMax = 22;
// A lone visitor takes few bytes at any quality, and gives the checks little to judge. So the base of a change moves towards the
// cautious one, the further it is below so many blocks.
constexpr int kLargeChangeBlocks = 48;
// A block that has rested for so many frames is coded once more, so much finer. It keeps that quality at no further cost.
constexpr int kRestFrames = 10;
constexpr int kSharpeningSteps = 10;

int count_of(int length, int side) { return (length + side - 1) / side; }

std::uint8_t* row_of(const Planes& planes, int plane, int y) {
  return planes.data[plane] + std::ptrdiff_t{y} * planes.stride[plane];
}

// A base beyond the cautious one has mostly been earned in good light, so nothing of that is left at half the contrast.
int quantiser_for(int contrast, int base, int finer_by = 0) {
  const double halvings = std::max(0.0, std::log2(kFullContrast * kCellPixels / (contrast + 1.0)));
  const double steps = halvings * (kStepsPerHalving + std::max(0, base - kCautiousQuantiser));
  return std::max(base - std::min(static_cast<int>(steps) + finer_by, kFinerStepsMax), std::min(base, kFinestQuantiser));
}

// The sums of each column of a plane, over the rows of one cell.
struct ColumnSums {
  explicit ColumnSums(int count) : value(count), shift(count), distance(count) {}

  // Beyond the plane, its last row and column repeat.
  template <int kRows>
  void measure(const Planes& frame, const Planes& sent, int plane, int cell_row, int width, int height) {
    std::array<const std::uint8_t*, kRows> now{}, before{};
    for (int i = 0; i < kRows; ++i) {
      now[i] = row_of(frame, plane, std::min(cell_row * kRows + i, height - 1));
      before[i] = row_of(sent, plane, std::min(cell_row * kRows + i, height - 1));
    }
    add_rows(now, before, width, value.data(), shift.data(), distance.data());
    for (auto* sums : {&value, &shift, &distance}) std::fill(sums->begin() + width, sums->end(), (*sums)[width - 1]);
  }

  template <class Rows>
  static void add_rows(Rows now, Rows before, int width, std::int16_t* __restrict values, std::int16_t* __restrict shifts,
                       std::int16_t* __restrict distances) {
    for (int x = 0; x < width; ++x) {
      int sum = 0, sum_before = 0, apart = 0;
      for (std::size_t i = 0; i < now.size(); ++i) {
        const std::uint8_t a = now[i][x], b = before[i][x];
        sum += a;
        sum_before += b;
        apart += static_cast<std::uint8_t>(std::max(a, b) - std::min(a, b));
      }
      values[x] = static_cast<std::int16_t>(sum);
      shifts[x] = static_cast<std::int16_t>(sum - sum_before);
      distances[x] = static_cast<std::int16_t>(apart);
    }
  }

  std::vector<std::int16_t> value, shift, distance;
};

template <int kColumns>
std::int16_t cell_sum(const std::vector<std::int16_t>& sums, std::size_t cell) {
  int sum = 0;
  for (int i = 0; i < kColumns; ++i) sum += sums[cell * kColumns + i];
  return static_cast<std::int16_t>(sum);
}

// Calls visit(x, y) for the cell and those within `reach` of it.
template <class Visit>
void visit_around(int cell, int reach, int columns, int rows, const Visit& visit) {
  const int column = cell % columns, row = cell / columns;
  for (int y = std::max(0, row - reach); y <= std::min(rows - 1, row + reach); ++y)
    for (int x = std::max(0, column - reach); x <= std::min(columns - 1, column + reach); ++x) visit(x, y);
}

}  // namespace

ChangedBlocks::ChangedBlocks(int width, int height)
    : width_(width),
      height_(height),
      columns_(count_of(width, kCellSide)),
      rows_(count_of(height, kCellSide)),
      block_columns_(count_of(width, kBlockSide)),
      was_changed_(static_cast<std::size_t>(columns_) * rows_),
      blocks_(static_cast<std::size_t>(block_columns_) * count_of(height, kBlockSide)) {
  for (auto* sums : {&cells_.luma, &cells_.shift, &cells_.change}) sums->resize(was_changed_.size());
}

void ChangedBlocks::measure(const Planes& frame, const Planes& sent) {
  constexpr int kColourSide = kCellSide / 2;
  ColumnSums luma(columns_ * kCellSide), blue(columns_ * kColourSide), red(columns_ * kColourSide);
  for (int y = 0, cell = 0; y < rows_; ++y) {
    luma.measure<kCellSide>(frame, sent, 0, y, width_, height_);
    blue.measure<kColourSide>(frame, sent, 1, y, width_ / 2, height_ / 2);
    red.measure<kColourSide>(frame, sent, 2, y, width_ / 2, height_ / 2);
    for (int x = 0; x < columns_; ++x, ++cell) {
      const std::int16_t shift = cell_sum<kCellSide>(luma.shift, x);
      const int texture = cell_sum<kCellSide>(luma.distance, x) / kDistinctFactor;
      // A sum of a quarter of the samples has half the noise.
      const int colour =
          2 * std::max(std::abs(cell_sum<kColourSide>(blue.shift, x)), std::abs(cell_sum<kColourSide>(red.shift, x)));
      cells_.luma[cell] = cell_sum<kCellSide>(luma.value, x);
      cells_.shift[cell] = shift;
      cells_.change[cell] = static_cast<std::int16_t>(std::max(std::abs(shift), std::max(texture, colour)));
    }
  }
}

int ChangedBlocks::change_threshold(int base) const {
  // A change of light shifts neighbours alike, and noise does not. The median of their difference is about its deviation.
  std::vector<int> differences;
  for (int y = 0; y < rows_; y += kBlockCells) {
    const auto row = cells_.shift.begin() + std::ptrdiff_t{y} * columns_;
    // A letterbox's padding has no noise.
    if (std::all_of(row, row + columns_, [](int shift) { return shift == 0; })) continue;
    for (int x = 1; x < columns_; x += 2) differences.push_back(std::abs(row[x] - row[x - 1]));
  }
  const auto median = differences.begin() + std::ssize(differences) / 2;
  std::ranges::nth_element(differences, median);
  // The finest qualities also keep fainter changes.
  const int least = kChangeLevels * kCellPixels / (base < kFinestQuantiser + kStepsPerHalving ? 2 : 1);
  return std::clamp(differences.empty() ? 0 : kNoiseDeviations * *median, least, kDistinctFactor * kChangeLevels * kCellPixels);
}

void ChangedBlocks::mark_blocks_around(int cell) {
  int darkest = cells_.luma[cell], brightest = darkest;
  visit_around(cell, 2, columns_, rows_, [&](int x, int y) {
    darkest = std::min<int>(darkest, cells_.luma[y * columns_ + x]);
    brightest = std::max<int>(brightest, cells_.luma[y * columns_ + x]);
  });
  // An object's faint edge may lie in the next block.
  visit_around(cell, 1, columns_, rows_, [&](int x, int y) {
    Block& block = blocks_[y / kBlockCells * block_columns_ + x / kBlockCells];
    block.contrast = std::max(std::exchange(block.rest, 0) == 0 ? block.contrast : 0, brightest - darkest);
  });
}

void ChangedBlocks::find_changes(int threshold) {
  std::vector<std::uint8_t> is_changed(was_changed_.size());
  std::vector<int> patch;
  const auto add_if_changed = [&](int cell) {
    if (cells_.change[cell] > threshold && std::exchange(is_changed[cell], 1) == 0) patch.push_back(cell);
  };
  for (int first = 0; first < columns_ * rows_; ++first) {
    add_if_changed(first);
    if (patch.empty()) continue;
    bool is_distinct = false, has_lasted = false;
    for (std::size_t visited = 0; visited < patch.size();) {
      const int cell = patch[visited++];
      is_distinct = is_distinct || cells_.change[cell] > kDistinctFactor * threshold;
      has_lasted = has_lasted || was_changed_[cell] != 0;
      visit_around(cell, 1, columns_, rows_, [&](int x, int y) { add_if_changed(y * columns_ + x); });
    }
    if (is_key_frame_ || std::ssize(patch) >= kObjectCellsMin ||
        (has_lasted && (is_distinct || std::ssize(patch) >= kPatchCellsMin)))
      for (const int cell : patch) mark_blocks_around(cell);
    patch.clear();
  }
  was_changed_ = std::move(is_changed);
}

void ChangedBlocks::copy_block(int block, const Planes& frame, const Planes& sent) const {
  for (int plane = 0; plane < 3; ++plane) {
    const int scale = plane == 0 ? 1 : 2, side = kBlockSide / scale;
    const int left = block % block_columns_ * side, top = block / block_columns_ * side;
    for (int y = top; y < std::min(top + side, height_ / scale); ++y)
      std::memcpy(row_of(sent, plane, y) + left, row_of(frame, plane, y) + left, std::min(side, width_ / scale - left));
  }
}

std::vector<ChangedBlocks::Coded> ChangedBlocks::next(const Planes& frame, const Planes& sent, int base) {
  for (Block& block : blocks_) block.rest = std::min(block.rest + 1, kRestFrames);
  measure(frame, sent);
  find_changes(is_key_frame_ ? -1 : change_threshold(base));
  const int count = static_cast<int>(blocks_.size());
  int may_sharpen = count_of(count, kSharpeningFrames);
  const auto changed = static_cast<int>(std::ranges::count(blocks_, 0, &Block::rest));
  const int large = std::min(kLargeChangeBlocks, count_of(count, 2));
  const int moving_base = std::min(base, kCautiousQuantiser + (base - kCautiousQuantiser) * std::min(changed, large) / large);
  std::vector<Coded> coded;
  const std::vector<Block> marked = blocks_;
  for (int i = 0; i < count; ++i) {
    Block& block = blocks_[i];
    const int x = i % block_columns_, y = i / block_columns_;
    if (block.rest == 0) {
      // The ground that an object uncovers needs no more detail than the object.
      visit_around(i, 1, block_columns_, count / block_columns_, [&](int column, int row) {
        if (const Block& near = marked[row * block_columns_ + column]; near.rest == 0)
          block.contrast = std::max(block.contrast, near.contrast);
      });
      block.quantiser = quantiser_for(block.contrast, moving_base);
      copy_block(i, frame, sent);
    } else if (block.rest == kRestFrames && may_sharpen > 0 &&
               quantiser_for(block.contrast, base, kSharpeningSteps) + kStepsPerHalving <= block.quantiser) {
      --may_sharpen;
      block.quantiser = quantiser_for(block.contrast, base, kSharpeningSteps);
      copy_block(i, frame, sent);
    } else if (x == 0 || y == 0 || marked[i - 1].rest != 0 || marked[i - block_columns_].rest != 0) {
      // H.264 moves a skipped block if its left and upper neighbours both move. There the encoder has to decide.
      continue;
    }
    coded.push_back({x * kBlockSide, y * kBlockSide, block.quantiser});
  }
  if (std::exchange(is_key_frame_, false))
    for (Block& block : blocks_) block.rest = kRestFrames;
  return coded;
}

}  // namespace tideline::camera
