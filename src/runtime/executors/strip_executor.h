// StripExecutor: computes the divided part layer by layer, with one strip for each worker. Strips stay on their nodes; this
// process relays their border lines (MoDNN; docs/internals/tiles.md).
//
// Strips are as high as their nodes are fast: by the cluster file for the first two frames, then by measured times. A frame
// during which a node fails restarts on the others.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "models/tiles/strip_picture.h"
#include "models/tiles/tiling.h"
#include "runtime/executors/divided_executor.h"

namespace tideline {

class StripExecutor final : public DividedExecutor {
 public:
  static Result<std::shared_ptr<Executor>> open(const Site& site, const PlanTiling& planned, const Control& control,
                                                DeployReport& report);
  // On the source's node. REQUIRES: tiles.strips, and check_hosted_tiles(tiles).
  static Result<std::shared_ptr<StripExecutor>> open(const TileHost& host, const HostedTiles& tiles, const CancelToken& cancel);
  // The models that each worker runs.
  static Result<std::vector<NodePart>> make_steps(const LoadedModel& loaded, const StripPart& part, const Control& control);

 private:
  struct Speed {
    double expected = 1;                  // relative to the others
    std::optional<double> measured = {};  // in operations per millisecond
    bool is_warm = false;
  };
  // One worker in one attempt at a frame.
  struct Progress {
    std::map<std::size_t, std::uint64_t> kept = {};  // by step: the receipt of the tensors that stayed on the node
    double flops = 0;
    Millis busy{0};
  };

  StripExecutor(const Site& site, const BlockRange& blocks, StripPart part);
  StripExecutor(const TileHost& host, const HostedTiles& tiles);
  Result<Merged> compute(Tensor image, SteadyTime deadline, const CancelToken& cancel) override;
  // 0 for workers that failed; the previous speeds while little has changed.
  const std::vector<double>& speeds_now(const std::vector<std::string>& failures);
  void learn_speeds(const std::vector<Progress>& progress, const std::vector<std::string>& failures);
  // One step on all workers that have lines in it. False if one failed, which `failures` then names.
  bool run_on_all(std::size_t step, StripPicture& strips, const RunRequest& request, std::vector<Progress>& progress,
                  std::vector<std::string>& failures);
  std::vector<Tensor> inputs_of(std::size_t step, std::size_t index, StripPicture& strips, const Progress& progress) const;

  const StripPart part_;
  const std::vector<std::size_t> last_readers_;  // by step: the last one that reads what it keeps
  std::vector<Speed> speeds_;
  std::vector<double> speeds_in_use_;
};

}  // namespace tideline
