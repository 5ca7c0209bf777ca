// HostedTiles: tiles or strips that the camera's own node cuts and schedules (docs/internals/tiles.md#on-a-cameras-node). It has
// geometry and plans, but no weights. The blocks before the tiles are the stream's own plan. A value.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "models/tiles/strips.h"
#include "models/tiles/tiles.h"
#include "runtime/executors/tiling_executor.h"

namespace tideline {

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

  std::size_t step_count() const { return strips ? strips->steps.size() : 1; }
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
  std::string note = {};  // why the source merges tiles that were planned for the gateway
};
// Pushes the segments and installs nothing. A worker that fails is left out with a warning, unless it is the source.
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
