// Which blocks of a model are divided into tiles or strips. Pure functions.
//
// The divided part starts and ends where a single tensor crosses, so the choice is the same at every cut width.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "models/tiles/tiles.h"

namespace tideline {

struct BlockRange {
  std::uint32_t first = 0;
  std::uint32_t last = 0;
};

// Up to `last_block`, or as far as possible. If nothing can be divided, the first blocks: make_tiles() and make_strips() then say
// why. kInvalidArgument for a last block that cannot end the part; `mode` ("tiles", "strips") is for that message.
Result<BlockRange> divided_blocks(const Model& model, const Chain& chain, std::optional<std::uint32_t> last_block,
                                  std::string_view mode);

struct Tiling {
  std::uint32_t first_block = 0;
  std::uint32_t last_block = 0;
  TiledPart part;
};
// Without `last_block`, the end with the lowest latency on `workers` equally fast nodes: they share the work of all tiles, but
// not that behind them. Errors of divided_blocks() and make_tiles().
Result<Tiling> best_tiling(const Model& model, const Chain& chain, const TileGrid& grid, std::optional<std::uint32_t> last_block,
                           std::size_t workers);

}  // namespace tideline
