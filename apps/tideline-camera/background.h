// Background: chooses the macroblocks of a video that are coded sharply (docs/internals/codecs.md#video-for-a-model). An encoder
// skips a block that does not change, so the block keeps that quality at no further cost. All levels follow the contrast.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace tideline::camera {

class Background {
 public:
  static constexpr int kBlockSide = 16;
  // Of a block, in pixels.
  struct Corner {
    int x = 0, y = 0;
  };

  // Blocks that the image's edge cuts are judged by the whole block next to that edge. An image below one block has none.
  Background(int width, int height);

  // Takes the luma plane of each frame of a run, and returns the blocks to sharpen in that frame. The key frame has none.
  std::vector<Corner> next(const std::uint8_t* luma, int stride);
  // Of the last frame, as a part of an ordinary scene's: from an eighth, in fog or at dusk, to 1.
  double contrast() const { return contrast_; }

 private:
  // The sums of a block's squares of 4 x 4 pixels, in which a camera's noise mostly cancels.
  using Cells = std::array<std::int16_t, 16>;
  struct Block {
    Corner corner;
    Cells cells = {};      // in the last frame
    Cells resting = {};    // when it last moved
    Cells sharpened = {};  // when it was last sharpened
    int still_frames = 0;
    bool is_sharp = false;  // it has been sharpened
    bool is_worn = false;   // and has moved since
  };

  Cells cells_at(Corner corner, const std::uint8_t* luma, int stride) const;
  double measure_contrast() const;
  bool differ(const Cells& one, const Cells& other, int levels) const;
  void observe(Block& block) const;

  int width_, height_;
  std::vector<Block> blocks_;
  std::size_t cursor_ = 0;  // where the search for stale blocks continues
  double credit_ = 0;       // in blocks
  double contrast_ = 1;
  bool has_begun_ = false;
};

}  // namespace tideline::camera
