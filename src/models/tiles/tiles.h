// Tiles: a part of a convolutional network, computed piece by piece with the memory of one piece, on one node or on many.
//
// A convolution or a pool looks at the neighbourhood of each point, so a tile of the part's result needs only a region of its
// input (DeepThings' fused tile partitioning; docs/internals/tiles.md). Regions of neighbours overlap: what lies in both is
// computed twice.
//
// All tiles of a part are one model, with one set of weights: regions have the same size, and two more inputs say where the tile
// begins. Along a side that is cut, a mask in front of each op that pads makes the zeros beyond the picture's border.
//
//   TIDELINE_TRY(const TiledPart part, make_tiles(model, chain, 3, 18, {.rows = 5, .columns = 5}));
//   for (const Tile& tile : part.tiles) place_tile(part, tile, run(part.onnx, tile_inputs(part, tile, input)), result);
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"
#include "core/tensor/tensor.h"
#include "models/model/chain.h"
#include "models/model/model.h"

namespace tideline {

struct TileGrid {
  std::uint32_t rows = 1;
  std::uint32_t columns = 1;
  bool operator==(const TileGrid&) const = default;
};

// Where a tile begins in the part's result.
struct Tile {
  std::int64_t row = 0;
  std::int64_t column = 0;
  bool operator==(const Tile&) const = default;
};

// What a tile needs of a tensor along one side: `length` points from `scale` x (where the tile begins) - `before` on. They may
// lie beyond the tensor's ends. A side that is not cut has scale 0 and all of the tensor's points.
struct TileSpan {
  std::int64_t scale = 1;
  std::int64_t before = 0;
  std::int64_t length = 0;
  bool operator==(const TileSpan&) const = default;
};

struct TiledPart {
  std::string onnx;         // of one tile; its inputs are those of tile_inputs()
  TensorSpec input;         // of the part, whole
  TensorSpec output;        // of the part, whole
  TileSpan rows, columns;   // of the input
  std::int64_t height = 0;  // of a tile of the output
  std::int64_t width = 0;   //
  std::vector<Tile> tiles;  // they cover the output; the last of a row or column may overlap the one before
  Bytes parameter_bytes = 0;
  // The largest sum of an op's input and output, of a tile and of the whole part. Ops that change each number by itself do so in
  // place and do not count.
  Bytes tile_bytes = 0;
  Bytes whole_bytes = 0;
  double work = 1;  // multiply-accumulates of all tiles over those of the whole part
};

// Blocks first..last of the chain. kInvalidArgument for a grid finer than the output; kUnsupported names the op that needs more
// than a neighbourhood, or what else cannot be cut. REQUIRES: the chain was made from the model, whose shapes are known.
Result<TiledPart> make_tiles(const Model& model, const Chain& chain, std::uint32_t first_block, std::uint32_t last_block,
                             const TileGrid& grid);

// The blocks between two cuts with a single tensor are a group, and are divided together or not at all. This is the last block of
// the group of `block`. REQUIRES: block < chain.output_cut().
std::uint32_t end_of_group(const Chain& chain, std::uint32_t block);
// Where the divided part starts: behind the input steps, and behind leading ops that cannot be divided, such as a Transpose.
std::uint32_t first_tiled_block(const Model& model, const Chain& chain);
// The last block up to which the chain can be cut into tiles from `first_block` on; nullopt when not even that one can.
std::optional<std::uint32_t> last_tiled_block(const Model& model, const Chain& chain, std::uint32_t first_block);

// How far one group of blocks looks along a side of the picture: a tile of its result needs of its input what `reach` says for
// `length` 1.
struct BlockSight {
  TileSpan reach;         // scale: its stride
  std::int64_t read = 0;  // points of the whole input
  std::int64_t made = 0;  // and of the whole result
  double wider = 0;       // points of the result by which its ops compute more than a tile of it, weighted by their work
};
struct GroupSight {
  std::uint32_t last_block = 0;
  std::array<BlockSight, 2> sides;  // rows, columns
};
// Of each group from `first_block` on, up to the first that cannot be cut into tiles.
std::vector<GroupSight> sight_of(const Model& model, const Chain& chain, std::uint32_t first_block);

// The region of the input, with zeros beyond its border, and where the tile begins. REQUIRES: `input` has the part's type and
// shape.
std::vector<Tensor> tile_inputs(const TiledPart& part, const Tile& tile, std::span<const std::byte> input);
// Puts a tile's result into the whole. REQUIRES: the sizes of the part.
void place_tile(const TiledPart& part, const Tile& tile, std::span<const std::byte> made, std::span<std::byte> whole);

}  // namespace tideline
