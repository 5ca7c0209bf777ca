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

// Shifts each box by the median optical flow of points in its middle (pyramidal Lucas-Kanade). A box stays if it is
// not within the frame or has too little texture. Boxes may be any numbers. REQUIRES: frames of one size.
void move_boxes(const FlowFrame& from, const FlowFrame& to, std::span<Box> boxes);

// The cells of 4 x 4 pixels in which two frames differ.
class CellDifferences {
 public:
  // REQUIRES: frames of one size.
  CellDifferences(const FlowFrame& a, const FlowFrame& b);
  // Those whose pixels differ by so many grey levels on average. Dark cells count as if they were well lit.
  std::size_t count(std::uint8_t levels) const;
  // Removes those in and just around the boxes, which may be any numbers.
  void explain(std::span<const Box> boxes);

 private:
  int width_, height_;
  std::vector<std::uint8_t> differences_;
};

}  // namespace tideline
