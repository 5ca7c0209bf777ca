// NeuronExecutor: a plan that divides fully connected layers only. Its spatial part is empty, and lies before the first of them.
#pragma once

#include <memory>

#include "runtime/executors/divided_executor.h"

namespace tideline {

class NeuronExecutor final : public DividedExecutor {
 public:
  // REQUIRES: site.neurons.
  static Result<std::shared_ptr<Executor>> open(const Site& site, const Control& control, DeployReport& report);
  // REQUIRES: tiles.has_only_layers(), and check_hosted_tiles().
  static Result<std::shared_ptr<NeuronExecutor>> open(const TileHost& host, const HostedTiles& tiles, const CancelToken& cancel);

 private:
  NeuronExecutor(const TileHost& host, const HostedTiles& tiles) : DividedExecutor(host, tiles) {}
  NeuronExecutor(const Site& site, std::uint32_t first_layer);
  Result<Merged> compute(Tensor image, SteadyTime deadline, const CancelToken& cancel) override;
};

}  // namespace tideline
