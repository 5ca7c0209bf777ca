// When choose_plan() returns a tiled plan instead of one with cuts. (docs/internals/tiles.md)
#pragma once

#include <optional>
#include <string_view>

#include "planning/choose/choose.h"

namespace tideline {

// "3x4": rows and columns, each 1 to kTileGridMax. Nothing for any other text.
std::optional<TileGrid> parse_tile_grid(std::string_view text);

struct TilesMode {
  bool is_off = false;
  std::optional<TileConstraints> forced = {};
};
// Of PlanChoice::tiles. kInvalidArgument for other text, and for forced tiles with a choice that excludes them.
Result<TilesMode> tiles_mode_of(const PlanChoice& choice);

// The prediction of a tiled plan that was given, or a note that there is none.
void predict_given_tiling(const LoadedModel& loaded, PlanAnswer& answer);

// Puts a tiled plan into the answer where it is forced or better; where it is better but not allowed, only `tiles`. `planned`:
// how the search for cuts has ended; its error is returned unless tiles replace it. Without `loaded`, `model` is loaded if
// needed.
Status consider_tiles(const TilesMode& mode, const PlanChoice& choice, const Status& planned, const ModelArguments& model,
                      const LoadedModel* loaded, const Control& control, PlanAnswer& answer);

}  // namespace tideline
