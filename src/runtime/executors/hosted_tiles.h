// HostedTiles: tiles, strips or neurons that the camera's own node divides (docs/internals/tiles.md#on-a-cameras-node). It has
// geometry and plans, but no weights. The blocks before the tiles are the stream's own plan. A value.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "models/neurons/neuron_partition.h"
#include "models/tiles/strips.h"
#include "models/tiles/tiles.h"
#include "runtime/executors/tiling_executor.h"

namespace tideline {

// A divided fully connected layer. It has no outliers, since those are weights.
struct HostedLayer {
  struct Part {
    NeuronPart neurons = {};  // without any, it has no plans
    wire::StartStream plan = {};
    wire::StartStream standby = {};  // on the source; installed only while the worker is away
    bool operator==(const Part&) const = default;
  };
  std::optional<wire::StartStream> before = {};  // the undivided blocks that lead to it, on the source
  std::uint32_t block = 0;
  TensorSpec input = {}, output = {};
  std::vector<Part> parts = {};  // by worker
  bool operator==(const HostedLayer&) const = default;
};

struct HostedTiles {
  // The source, and as many thieves as a task may name.
  static constexpr std::size_t kWorkersMax = 65;

  // As in TiledPart.
  TensorSpec input = {}, output = {};
  TileSpan rows = {}, columns = {};
  std::int64_t height = 0, width = 0;
  std::vector<Tile> tiles = {};

  // Only `parts`, `roots` and `outputs` count. Each plan has one segment. By worker, and then by step.
  std::vector<wire::StartStream> workers = {};
  std::optional<wire::StartStream> behind = {};
  bool is_stealing = false;  // the source computes its tiles first
  // Workers store their results on the node of `behind`, which merges them. The source gets only receipts.
  bool merges_on_gateway = false;

  // In place of the grid, and without the steps' models.
  std::optional<StripPart> strips = {};
  std::vector<double> speeds = {};  // by worker, until they are measured

  // Between the strips and `behind`. Without strips they replace the grid, and `workers` is empty.
  std::vector<HostedLayer> layers = {};

  bool has_only_layers() const { return !strips && !layers.empty(); }
  std::size_t step_count() const { return strips ? strips->steps.size() : has_only_layers() ? 0 : 1; }
  std::size_t worker_count() const { return has_only_layers() ? layers.front().parts.size() : workers.size() / step_count(); }
  bool operator==(const HostedTiles&) const = default;
};

// kInvalidArgument unless it is safe to cut and merge by it, within a limit on memory.
Status check_hosted_tiles(const HostedTiles& tiles);

// A pushed plan as a task's program has it.
wire::StartStream as_message(const PlanParts& plan);
// REQUIRES: they end with a wire::Receipt, as check_hosted_tiles() demands of a plan whose outputs stay on a node.
std::int64_t receipt_in(const std::vector<Tensor>& outputs);

struct PushedTiles {
  PlanParts before;  // its `outputs` are the model's
  HostedTiles tiles;
};
// Pushes the segments and installs nothing. A worker that fails is left out with a warning, unless it is the source or
// layers are divided.
// `gateway`: of a task with work stealing, as in TileSharing. REQUIRES: plan.tiling, and `client` is of `cluster`.
Result<PushedTiles> push_tiles(const LoadedModel& loaded, const Cluster& cluster, ClusterClient& client, const Plan& plan,
                               const std::optional<std::string>& gateway, const CancelToken& cancel);

// The node that runs them.
struct TileHost {
  Transport& transport;
  std::string node;
  Address address;
  std::string owner;                 // as ClusterClient takes it
  std::shared_ptr<Executor> before;  // returns HostedTiles::input
  std::size_t input_count = 1;       // of the model
  std::vector<TensorSpec> outputs;   // the same
};

}  // namespace tideline
