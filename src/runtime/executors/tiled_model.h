// TiledModel: a model whose first convolutions run in tiles on the nodes of a cluster, several at once, while the rest runs in
// this process. For networks that are too large or too slow for any one of the nodes. (DeepThings; docs/internals/tiles.md)
//
//   TIDELINE_TRY(const auto tiled, TiledModel::open(loaded, cluster, *transport, {.grid = {.rows = 2, .columns = 2}}, control));
//   TIDELINE_TRY(const TiledModel::Answer answer, tiled->run(loaded.sample, deadline_in(30s), {}));
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/control.h"
#include "models/load/load.h"
#include "models/tiles/tile_crew.h"
#include "net/client/client.h"

namespace tideline {

struct TilingChoice {
  TileGrid grid;
  std::optional<std::uint32_t> last_block = std::nullopt;  // of the part in tiles; nothing: see best_tiling()
  std::vector<std::string> nodes = {};                     // that compute them; empty: all of the cluster
  bool reuse = false;                                      // tiles hand their overlaps on (models/tiles/overlaps.h)
};

// The blocks that run in tiles and what that takes. Without a last block in `choice` the one with which `workers` equally fast
// nodes take least: the ops of all tiles are shared, those behind them are not. kUnsupported when not even the first block can be
// cut.
struct Tiling {
  std::uint32_t first_block = 0;
  std::uint32_t last_block = 0;
  TiledPart part;
};
Result<Tiling> best_tiling(const LoadedModel& loaded, const TilingChoice& choice, std::size_t workers);

class TiledModel {
 public:
  // Brings the tiles' model to the nodes; one that cannot be reached is done without, unless it is the last. `loaded` and
  // `transport` must outlive this.
  static Result<std::unique_ptr<TiledModel>> open(const LoadedModel& loaded, const Cluster& cluster, Transport& transport,
                                                  const TilingChoice& choice, const Control& control);

  struct Answer {
    std::vector<Tensor> outputs;  // as of an unsplit run
    Millis latency{0};
    Millis in_tiles{0};  // of it, until the last tile was back
    std::vector<TileCrew::Share> shares;
    std::size_t taken_over = 0;
    std::size_t shared = 0;  // tiles that took their neighbours' overlaps
    double work = 0;         // what all nodes have computed in tiles, over what the whole part takes
  };
  // `inputs` as of cut 0. From one thread at a time.
  Result<Answer> run(const std::vector<Tensor>& inputs, SteadyTime deadline, const CancelToken& cancel);

  const Tiling& tiling() const { return tiling_; }

 private:
  TiledModel(const LoadedModel& loaded, Tiling tiling) : loaded_(loaded), tiling_(std::move(tiling)) {}

  const LoadedModel& loaded_;
  const Tiling tiling_;
  std::shared_ptr<const TiledPart> part_;
  std::shared_ptr<const OverlapTiles> overlapping_;  // null: tiles compute everything themselves
  std::unique_ptr<Session> before_;                  // input steps; null: there are none
  std::unique_ptr<Session> after_;                   // null: the part ends the model
  std::vector<std::unique_ptr<ClusterClient>> clients_;
  std::vector<TileCrew::Share> absent_;  // nodes that could not be had
  std::unique_ptr<TileCrew> crew_;       // last: its threads use the clients
};

}  // namespace tideline
