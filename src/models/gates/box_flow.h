// Where boxes have moved between two frames, and what else has changed (docs/internals/following.md). Pure; thread-safe.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "core/image/image.h"
#include "models/output/boxes.h"

namespace tideline {

// A grey image in the coordinates of its boxes, at its own size and halved three times.
class FlowFrame {
 public:
  struct Level {
    int width = 0, height = 0;
    std::vector<std::uint8_t> pixels;
  };
  static constexpr std::size_t kLevels = 4;

  // REQUIRES: it has one channel, and is not empty.
  explicit FlowFrame(const ImageView& grey);
  const Level& level(std::size_t halvings) const { return levels_[halvings]; }
  bool has_size_of(const FlowFrame& other) const {
    return level(0).width == other.level(0).width && level(0).height == other.level(0).height;
  }

 private:
  std::array<Level, kLevels> levels_;
};

// Shifts each box by the median optical flow of points in its middle (pyramidal Lucas-Kanade). Returns for each whether any of
// them was found again; otherwise it stays. Boxes may be any numbers. REQUIRES: frames of one size.
std::vector<bool> move_boxes(const FlowFrame& from, const FlowFrame& to, std::span<Box> boxes);

// The cells of 4 x 4 pixels whose edges differ between two frames. Each is judged against the noise and the contrast around it,
// so gain and offset of the picture do not matter while a change still has a few grey levels.
class CellDifferences {
 public:
  enum class Change : std::uint8_t {
    kNone,
    kFaint,     // above the noise
    kDistinct,  // also a good part of the contrast
  };

  // REQUIRES: frames of one size.
  CellDifferences(const FlowFrame& a, const FlowFrame& b);
  std::size_t count(Change least) const;
  // Removes those in and just around the box, which may be any numbers.
  void explain(const Box& box);

 private:
  int width_, height_;
  std::vector<Change> changes_;
};

}  // namespace tideline
