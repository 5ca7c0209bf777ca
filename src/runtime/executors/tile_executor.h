// TileExecutor: computes the divided part in a grid of tiles, which the workers pull from a queue (DeepThings;
// docs/internals/tiles.md).
#pragma once

#include <atomic>
#include <deque>
#include <memory>

#include "models/tiles/tile_crew.h"
#include "models/tiles/tiling.h"
#include "runtime/executors/divided_executor.h"

namespace tideline {

class TileExecutor final : public DividedExecutor {
 public:
  static Result<std::shared_ptr<Executor>> open(const Site& site, const PlanTiling& planned, const Control& control,
                                                DeployReport& report);
  // On the source's node. Fails if the gateway does, or all workers. REQUIRES: check_hosted_tiles(tiles).
  static Result<std::shared_ptr<TileExecutor>> open(const TileHost& host, const HostedTiles& tiles, const CancelToken& cancel);
  // The model of all tiles. `overlapping`: null if overlaps are not reused.
  static Result<NodePart> make_step(const LoadedModel& loaded, const TiledPart& part, const OverlapTiles* overlapping,
                                    const std::string& codec, const Control& control);

 private:
  TileExecutor(const Site& site, Tiling tiling, std::shared_ptr<const OverlapTiles> overlapping);
  TileExecutor(const TileHost& host, const HostedTiles& tiles);
  // `home`: the node that computes this source's tiles first, if it is a worker.
  void start_crew(std::shared_ptr<TilePool> pool, const std::string& home);
  Result<Merged> compute(Tensor image, SteadyTime deadline, const CancelToken& cancel) override;
  // The list from which the gateway merges these results. It also names the stored tiles that no frame uses.
  Tensor list_for_gateway(const std::vector<std::vector<Tensor>>& results);
  void set_busy(bool is_busy) override { crew_->set_busy(is_busy); }

  const std::shared_ptr<const TiledPart> part_;
  const std::shared_ptr<const OverlapTiles> overlapping_;  // null: overlaps are not reused
  std::atomic<Nanos> tile_timeout_{limits::kRequestDeadlineDefault};
  const bool merges_on_gateway_ = false;
  Mutex receipts_mutex_;
  std::deque<std::int64_t> receipts_ TIDELINE_GUARDED_BY(receipts_mutex_);  // since the last list
  std::unique_ptr<TileCrew> crew_;                                          // last: its threads use the rest
};

}  // namespace tideline
