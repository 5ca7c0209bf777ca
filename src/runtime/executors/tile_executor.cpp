#include "runtime/executors/tile_executor.h"
#include "core/codec/codec.h"
#include "net/wire/stored_tiles.h"

#include <algorithm>
#include <utility>

namespace tideline {
namespace {

// A tile's origin travels as a float beside its region, and fp16 rounds larger integers.
constexpr std::int64_t kFloat16OriginMax = 2048;

}  // namespace

TileExecutor::TileExecutor(const Site& site, Tiling tiling, std::shared_ptr<const OverlapTiles> overlapping)
    : DividedExecutor(site, tiling.first_block, tiling.last_block, tiling.part.input),
      part_(std::make_shared<const TiledPart>(std::move(tiling.part))),
      overlapping_(std::move(overlapping)) {}

TileExecutor::TileExecutor(const TileHost& host, const HostedTiles& tiles)
    : DividedExecutor(host, tiles),
      part_(std::make_shared<const TiledPart>(TiledPart{.onnx = {},
                                                        .input = tiles.input,
                                                        .output = tiles.output,
                                                        .rows = tiles.rows,
                                                        .columns = tiles.columns,
                                                        .height = tiles.height,
                                                        .width = tiles.width,
                                                        .tiles = tiles.tiles})),
      merges_on_gateway_(tiles.merges_on_gateway) {}

Result<std::shared_ptr<Executor>> TileExecutor::open(const Site& site, const PlanTiling& planned, const Control& control,
                                                     DeployReport& report) {
  const LoadedModel& loaded = site.loaded;
  const TileGrid grid{.rows = planned.rows, .columns = planned.columns};
  TIDELINE_TRY(Tiling tiling, best_tiling(loaded.model, loaded.chain, grid, planned.last_block, site.nodes.size()));
  std::shared_ptr<const OverlapTiles> overlapping;
  if (planned.reuse) {
    TIDELINE_TRY(OverlapTiles part, make_overlap_tiles(loaded.model, loaded.chain, tiling.first_block, tiling.last_block, grid));
    overlapping = std::make_shared<const OverlapTiles>(std::move(part));
  }
  const std::shared_ptr<TileExecutor> executor(new TileExecutor(site, std::move(tiling), std::move(overlapping)));
  TIDELINE_TRY(const NodePart step, make_step(loaded, *executor->part_, executor->overlapping_.get(), site.codec, control));
  TIDELINE_CHECK_OK(executor->deploy(site, {step}, control, report));
  const TileSharing& sharing = site.options.sharing;
  const std::string& source = site.cluster.nodes[static_cast<std::size_t>(site.cluster.source)].name;
  executor->start_crew(sharing.pool, sharing.pool && !sharing.through_gateway ? source : "");
  return std::shared_ptr<Executor>(executor);
}

Result<std::shared_ptr<TileExecutor>> TileExecutor::open(const TileHost& host, const HostedTiles& tiles,
                                                         const CancelToken& cancel) {
  std::shared_ptr<TileExecutor> executor(new TileExecutor(host, tiles));
  TIDELINE_CHECK_OK(executor->install(host, tiles, cancel));
  executor->start_crew(nullptr, tiles.is_stealing ? host.node : "");
  return executor;
}

void TileExecutor::start_crew(std::shared_ptr<TilePool> pool, const std::string& home) {
  std::vector<TileCrew::Worker> workers;
  std::optional<std::size_t> position;
  for (std::size_t i = 0; i < worker_count(); ++i) {
    const auto run_tile = [this, i](const std::vector<Tensor>& inputs, const CancelToken& cancel) -> Result<std::vector<Tensor>> {
      TIDELINE_TRY(RunAnswer answer, run_step(i, 0, inputs, {.timeout = tile_timeout_.load(), .cancel = cancel}));
      if (merges_on_gateway_) {
        const MutexLock lock(receipts_mutex_);
        receipts_.push_back(receipt_in(answer.outputs));
        if (receipts_.size() > limits::kAnswersKeptPerSession) receipts_.pop_front();
      }
      return std::move(answer.outputs);
    };
    workers.push_back({.name = worker(i).name(), .compute = run_tile});
    if (worker(i).name() == home) position = i;
  }
  crew_ = std::make_unique<TileCrew>(std::move(workers), std::move(pool), position);
}

Result<NodePart> TileExecutor::make_step(const LoadedModel& loaded, const TiledPart& part, const OverlapTiles* overlapping,
                                         const std::string& codec, const Control& control) {
  TIDELINE_TRY(const Bytes image_bytes, byte_size(part.input.dtype, part.input.shape));
  const std::vector<std::byte> blank(image_bytes);
  const std::string name = loaded.chain.model_name + " in tiles";
  if (overlapping == nullptr) {
    TIDELINE_TRY(const Codec used, find_codec(codec));
    if (used.scheme == Scheme::kFloat16 && std::max(part.output.shape[2], part.output.shape[3]) > kFloat16OriginMax)
      return Error{ErrorCode::kUnsupported, "fp16 cannot address tiles of so large a feature map: choose another codec"};
    TIDELINE_TRY(NodePart step, make_part(loaded, part.onnx, name, tile_inputs(part, part.tiles.front(), blank), control));
    step.codec = codec;
    step.encodes_outputs = true;
    return step;
  }
  TIDELINE_TRY(const std::vector<Tensor> sample, overlap_inputs(*overlapping, overlapping->tiles.front().alone, blank, {}));
  return make_part(loaded, overlapping->onnx, name, sample, control);
}

Tensor TileExecutor::list_for_gateway(const std::vector<std::vector<Tensor>>& results) {
  std::vector<wire::StoredTile> list;
  const MutexLock lock(receipts_mutex_);
  for (std::size_t i = 0; i < results.size(); ++i) {
    list.push_back({receipt_in(results[i]), part_->tiles[i].row, part_->tiles[i].column});
    std::erase(receipts_, list.back().receipt);
  }
  for (const std::int64_t unused : std::exchange(receipts_, {})) list.push_back({.receipt = unused});
  return wire::tile_list(list);
}

Result<DividedExecutor::Merged> TileExecutor::compute(Tensor image, SteadyTime deadline, const CancelToken& cancel) {
  // A tile may outlast its request: a slow node has not failed.
  tile_timeout_ = std::max<Nanos>(deadline - std::chrono::steady_clock::now(), limits::kRequestDeadlineDefault);
  TIDELINE_TRY(TileCrew::Answer answer, overlapping_         ? crew_->run(overlapping_, std::move(image), deadline, cancel)
                                        : merges_on_gateway_ ? crew_->collect(part_, std::move(image), deadline, cancel)
                                                             : crew_->run(part_, std::move(image), deadline, cancel));
  Merged merged{.output = merges_on_gateway_ ? list_for_gateway(answer.results) : std::move(answer.output),
                .details = {.taken_over = answer.taken_over, .shared = answer.shared, .work = answer.work},
                .failures = {}};
  for (TileCrew::Share& share : answer.shares) {
    merged.details.nodes.push_back({.node = {}, .tiles = share.tiles, .busy = share.busy});
    merged.failures.push_back(std::move(share.failure));
  }
  return merged;
}

}  // namespace tideline
