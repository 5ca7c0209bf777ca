#include "models/gates/motion.h"

#include <algorithm>
#include <array>
#include <bitset>
#include <cmath>
#include <vector>

namespace tideline {
namespace {

constexpr std::size_t kGridSide = PictureLook::kSide;
constexpr std::size_t kGridCells = kGridSide * kGridSide;
using ChangedCells = std::bitset<kGridCells>;

constexpr double kDeviationsPerMad = 1.4826;  // of a normal distribution
constexpr double kNoiseDeviations = 4;
constexpr double kThresholdRiseMax = 3;

// The median of whole numbers that were rounded, interpolated within its bin: noise is often near one level.
template <std::size_t Bins>
double median_of_bins(const std::array<std::uint32_t, Bins>& histogram) {
  double below = 0;
  std::size_t bin = 0;
  for (; below + histogram[bin] < kGridCells / 2.0; ++bin) below += histogram[bin];
  return static_cast<double>(bin) - 0.5 + (kGridCells / 2.0 - below) / histogram[bin];
}

void mark_changed_cells(const PictureLook::Plane& a, const PictureLook::Plane& b, double threshold, ChangedCells& changed) {
  constexpr int kLevelMax = 255;
  std::array<std::uint32_t, 2 * kLevelMax + 1> differences{};
  for (std::size_t i = 0; i < kGridCells; ++i) ++differences[static_cast<std::size_t>(kLevelMax + a[i] - b[i])];
  const auto shift = static_cast<int>(std::lround(median_of_bins(differences))) - kLevelMax;
  if (std::abs(shift) >= threshold) {
    changed.set();
    return;
  }
  std::array<std::uint32_t, 2 * kLevelMax + 2> deviations{};
  for (std::size_t i = 0; i < kGridCells; ++i) ++deviations[static_cast<std::size_t>(std::abs(a[i] - b[i] - shift))];
  const double noise = kDeviationsPerMad * median_of_bins(deviations);
  const double limit = std::clamp(kNoiseDeviations * noise, threshold, kThresholdRiseMax * threshold);
  for (std::size_t i = 0; i < kGridCells; ++i)
    if (std::abs(a[i] - b[i] - shift) >= limit) changed.set(i);
}

// Clears the region that contains `first`, and returns its size.
std::size_t take_region(ChangedCells& changed, std::size_t first) {
  std::vector<std::size_t> region{first};
  changed.reset(first);
  for (std::size_t next = 0; next < region.size(); ++next) {
    const std::size_t row = region[next] / kGridSide;
    const std::size_t column = region[next] % kGridSide;
    for (std::size_t y = row == 0 ? 0 : row - 1; y <= std::min(row + 1, kGridSide - 1); ++y)
      for (std::size_t x = column == 0 ? 0 : column - 1; x <= std::min(column + 1, kGridSide - 1); ++x) {
        if (!changed[y * kGridSide + x]) continue;
        changed.reset(y * kGridSide + x);
        region.push_back(y * kGridSide + x);
      }
  }
  return region.size();
}

}  // namespace

bool has_changed_region(const PictureLook& a, const PictureLook& b, std::uint32_t cells, std::uint32_t threshold) {
  ChangedCells changed;
  mark_changed_cells(a.grey, b.grey, threshold, changed);
  for (std::size_t plane = 0; plane < a.chroma.size(); ++plane)
    mark_changed_cells(a.chroma[plane], b.chroma[plane], threshold, changed);
  for (std::size_t i = 0; i < kGridCells; ++i)
    if (changed[i] && take_region(changed, i) >= cells) return true;
  return false;
}

}  // namespace tideline
