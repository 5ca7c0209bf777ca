#include "runtime/executors/neuron_executor.h"

#include <utility>

#include "models/neurons/dense_layer.h"

namespace tideline {

NeuronExecutor::NeuronExecutor(const Site& site, std::uint32_t first_layer)
    : DividedExecutor(site, first_layer, std::nullopt, site.loaded.chain.cuts[first_layer].tensors.front()) {}

Result<std::shared_ptr<Executor>> NeuronExecutor::open(const Site& site, const Control& control, DeployReport& report) {
  TIDELINE_TRY(const auto layers, dense_layers(site.loaded.model, site.loaded.chain, 0, site.neurons->blocks));
  const std::shared_ptr<NeuronExecutor> executor(new NeuronExecutor(site, layers.front()));
  TIDELINE_CHECK_OK(executor->deploy(site, {}, control, report));
  return std::shared_ptr<Executor>(executor);
}

Result<std::shared_ptr<NeuronExecutor>> NeuronExecutor::open(const TileHost& host, const HostedTiles& tiles,
                                                             const CancelToken& cancel) {
  std::shared_ptr<NeuronExecutor> executor(new NeuronExecutor(host, tiles));
  TIDELINE_CHECK_OK(executor->install(host, tiles, cancel));
  return executor;
}

Result<DividedExecutor::Merged> NeuronExecutor::compute(Tensor image, SteadyTime /*deadline*/, const CancelToken& /*cancel*/) {
  Merged merged{.output = std::move(image), .details = {}, .failures = std::vector<std::string>(worker_count())};
  merged.details.nodes.resize(worker_count());
  return merged;
}

}  // namespace tideline
