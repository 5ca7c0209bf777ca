// TileDemand: what one frame in a given grid of tiles takes of each node, from profiles alone. Pure functions.
#pragma once

#include <optional>
#include <vector>

#include "models/tiles/tile_load.h"
#include "models/tiles/tiles.h"
#include "planning/cost/cost.h"

namespace tideline {

struct TileDemand {
  struct Part {
    std::vector<Millis> time;  // by node
    Bytes memory_bytes = 0;
    double input_bytes = 0;
    double output_bytes = 0;
  };
  std::uint32_t last_block = 0;  // in tiles
  std::size_t tiles = 0;
  Part tile;
  std::optional<Part> before;
  std::optional<Part> behind;
  Bytes merged_bytes = 0;  // of all tiles' results, decoded
};

// One for each last block that is worth trying, or only for `last_block`; without overlap reuse. Links and memory limits are not
// looked at. Empty if the source's profile has no blocks that can be divided so. Bytes and times include the `codec`.
std::vector<TileDemand> tile_demands(const CostInput& cost, const TileGrid& grid, std::optional<std::uint32_t> last_block,
                                     const std::string& codec = "raw", double tolerance = 0);

// A request to the last node of `path`, from its first. REQUIRES: a link leads from each node to the next.
TileLoad::Step step_along(const Cluster& cluster, const std::vector<std::size_t>& path, Millis compute, double sent_bytes,
                          double returned_bytes);

}  // namespace tideline
