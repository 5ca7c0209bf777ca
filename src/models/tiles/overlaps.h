// OverlapTiles: a part of a convolutional network in tiles that hand their overlaps on (DeepThings; docs/internals/tiles.md).
//
// Tiles are coloured as a chequerboard. Those of the first colour are computed whole, as those of tiles.h are, and hand on what
// of their layers' results lies in the tiles beside them. A tile of the second colour takes that from its neighbours and computes
// what is left. Where a neighbour has nothing for it yet, it computes everything itself.
//
// All tiles are one model, with one set of weights, for regions of any size; one of its inputs says what lies where.
//
//   TIDELINE_TRY(const OverlapTiles part, make_overlap_tiles(model, chain, 3, 18, {.rows = 3, .columns = 3}));
//   std::vector<Tensor> made = run(part.onnx, overlap_inputs(part, part.tiles[0].alone, picture, {}));
//   place_overlap_tile(part, part.tiles[0], made.front(), result);
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/tiles/tiles.h"

namespace tideline {

// Points of a tensor along one side, from `begin` up to before `end`.
struct PointSpan {
  std::int64_t begin = 0;
  std::int64_t end = 0;
  std::int64_t size() const { return end - begin; }
  bool operator==(const PointSpan&) const = default;
};

struct OverlapTiles {
  enum Side : std::uint8_t { kUp, kDown, kLeft, kRight };

  // One way to compute a tile.
  struct Form {
    std::array<PointSpan, 2> region;                   // of the input: rows, columns
    std::vector<std::int64_t> places;                  // what lies where, for the model
    std::vector<std::array<std::int64_t, 2>> borders;  // rows and columns of each of `borders` below
    double work = 0;                                   // of the whole part's
  };
  struct Tile {
    std::array<PointSpan, 2> result;
    bool hands_on = false;                                 // it is of the first colour
    std::array<std::optional<std::size_t>, 4> neighbours;  // by Side
    Form alone;
    std::optional<Form> sharing;  // with what all neighbours hand on; of the second colour
  };
  // A tensor of which tiles take a border from the neighbour on that side. The neighbour hands it on in the same place among its
  // outputs, behind the tile, as what lies on its other side.
  struct Border {
    std::int64_t channels = 0;
    Side side = kUp;
  };

  std::string onnx;
  TensorSpec input;   // of the part, whole
  TensorSpec output;  // of the part, whole
  std::vector<Tile> tiles;
  std::vector<Border> borders;
  Bytes handed_bytes = 0;  // by all tiles of the first colour together
};

// Blocks first..last of the chain. Errors as of make_tiles(); kUnsupported also for tiles so small that their neighbours compute
// all of a layer, and for models older than version 11 of ONNX's operators.
Result<OverlapTiles> make_overlap_tiles(const Model& model, const Chain& chain, std::uint32_t first_block,
                                        std::uint32_t last_block, const TileGrid& grid);

// The inputs of the model for a tile in that form. `from`: by Side the outputs of the neighbours; of `alone` none. kCorrupt when
// a neighbour has handed on something else than the form takes.
Result<std::vector<Tensor>> overlap_inputs(const OverlapTiles& part, const OverlapTiles::Form& form,
                                           std::span<const std::byte> picture,
                                           const std::array<const std::vector<Tensor>*, 4>& from);
// Puts a tile's result into the whole. kCorrupt when it has another size.
Status place_overlap_tile(const OverlapTiles& part, const OverlapTiles::Tile& tile, const Tensor& made,
                          std::span<std::byte> whole);

}  // namespace tideline
