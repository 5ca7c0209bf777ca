// DividedLayer: one fully connected layer of a plan, divided among its workers (docs/internals/tiles.md). This process sends
// each worker its inputs, multiplies the outliers meanwhile, and merges the results. One call at a time.
//
// The other workers do not have the weights of one that fails, so this process computes its part until it is back.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "models/neurons/neuron_partition.h"
#include "runtime/executors/hosted_tiles.h"
#include "runtime/executors/tiling_executor.h"
#include "runtime/executors/tiling_node.h"

namespace tideline {

class DividedLayer {
 public:
  struct Division {
    NeuronPartition partition;    // with scaled outliers
    std::vector<NodePart> parts;  // by worker; without a model if it has no neurons
  };
  // REQUIRES: is_dense_layer(), and `how` has a share for each worker.
  static Result<Division> divide(const LoadedModel& loaded, std::uint32_t block, const PlanNeurons& how, const Control& control);

  // Appends each worker's part to its setup; the workers are the first of `setups`. `loaded` must outlive the layer.
  // REQUIRES: as divide().
  static Result<std::unique_ptr<DividedLayer>> make(const LoadedModel& loaded, std::uint32_t block, const PlanNeurons& how,
                                                    std::vector<TilingNode::Setup>& setups, const Control& control);
  // The same on the source's node. `open` gives a session with one plan, which is not yet deployed.
  using Open = std::function<std::shared_ptr<TilingNode>(const wire::StartStream& plan)>;
  DividedLayer(const HostedLayer& hosted, std::vector<std::vector<wire::StartStream>>& plans, const Open& open);

  // Runs a part of a worker's setup. Called on the threads of the pool.
  using Call = std::function<Result<RunAnswer>(std::size_t worker, std::size_t part, const std::vector<Tensor>& inputs)>;
  struct Frame {
    const Call& call;
    ThreadPool& pool;
    SteadyTime deadline;
    const CancelToken& cancel;
    std::vector<std::string>& failures;  // by worker; set for those that fail
    TilingDetails& details;              // gets an entry in `layers`
  };
  Result<Tensor> run(const Tensor& input, const Frame& frame);

 private:
  using Standby = std::function<Result<std::vector<Tensor>>(const std::vector<Tensor>& inputs, const Frame& frame)>;
  struct Worker {
    NeuronPart neurons;
    std::size_t number = 0;  // among the parts of its setup
    std::function<Result<Standby>(const CancelToken& cancel)> load_standby = {};
    Standby standby = {};  // in this process, while the worker is away
  };

  DividedLayer(const Chain& chain, std::uint32_t block)
      : block_(block), input_(chain.cuts[block].tensors.front()), output_(chain.cuts[block + 1].tensors.front()) {}
  std::vector<Tensor> inputs_of(const Worker& worker, std::span<const float> input) const;
  // The worker's neurons: from its answer, or else computed here.
  Result<std::vector<float>> neurons_of(std::size_t index, const Result<RunAnswer>& answer, std::span<const float> input,
                                        const Frame& frame);

  const std::uint32_t block_;
  const TensorSpec input_, output_;
  std::vector<Worker> workers_;
  std::vector<OutlierWeight> outliers_;
};

}  // namespace tideline
