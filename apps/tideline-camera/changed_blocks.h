// ChangedBlocks: chooses the macroblocks of each frame that are coded, and a quantiser for each
// (docs/internals/codecs.md#video-for-a-model). Frames are compared with what was last sent, so slow changes add up and arrive.
#pragma once

#include <array>
#include <cstdint>
#include <vector>

namespace tideline::camera {

// YUV 4:2:0.
struct Planes {
  std::array<std::uint8_t*, 3> data;
  std::array<int, 3> stride;
};

class ChangedBlocks {
 public:
  static constexpr int kBlockSide = 16;
  struct Coded {
    int x = 0, y = 0;  // in pixels
    int quantiser = 0;
  };

  // REQUIRES: even sides.
  ChangedBlocks(int width, int height);

  // Takes each frame of a run, and copies the chosen blocks to `sent`, which the caller keeps and encodes. The encoder must skip
  // the blocks that are not returned. `base`: the quantiser at full contrast.
  std::vector<Coded> next(const Planes& frame, const Planes& sent, int base);

 private:
  // Sums over 4 x 4 pixels, in which a camera's noise mostly cancels.
  struct Cells {
    std::vector<std::int16_t> luma;
    std::vector<std::int16_t> shift;   // of the luma, since it was sent
    std::vector<std::int16_t> change;  // of luma, texture or colour, whichever weighs most
  };
  struct Block {
    int contrast = 0;   // around its last change, as a difference of cells
    int quantiser = 0;  // with which it was last coded
    int rest = 0;       // frames since it changed
  };

  void measure(const Planes& frame, const Planes& sent);
  int change_threshold(int base) const;
  void find_changes(int threshold);
  void mark_blocks_around(int cell);
  void copy_block(int block, const Planes& frame, const Planes& sent) const;

  int width_, height_;
  int columns_, rows_;  // of cells
  int block_columns_;
  Cells cells_;
  std::vector<std::uint8_t> was_changed_;  // by cell, in the previous frame
  std::vector<Block> blocks_;
  bool is_key_frame_ = true;
};

}  // namespace tideline::camera
