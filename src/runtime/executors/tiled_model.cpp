#include "runtime/executors/tiled_model.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "models/engine/probe.h"
#include "models/load/inputs.h"
#include "models/load/local_blocks.h"
#include "planning/plan/program.h"

namespace tideline {
namespace {

// One node's tiles: a request to it is one tile.
std::function<Result<std::vector<Tensor>>(const std::vector<Tensor>&, const CancelToken&)> tiles_by(ClusterClient& client) {
  return [&client](const std::vector<Tensor>& inputs, const CancelToken& cancel) -> Result<std::vector<Tensor>> {
    TIDELINE_TRY(RunAnswer answer, client.run(views_of(inputs), {.cancel = cancel}));
    return std::move(answer.outputs);
  };
}

// The model of a tile, as clients deploy it.
struct TileModel {
  Model model;
  Chain chain;
};
Result<TileModel> tile_model(const LoadedModel& loaded, const std::string& onnx, const std::vector<Tensor>& sample,
                             const Control& control) {
  TIDELINE_TRY(Model model, Model::parse(onnx, loaded.chain.model_name + " in tiles", ""));
  TIDELINE_CHECK_OK(probe_shapes(*loaded.engine, model, sample, {.cancel = &control.cancel}));
  TIDELINE_TRY(Chain chain, make_chain(model.graph(), model.sha256(), {}));
  return TileModel{std::move(model), std::move(chain)};
}

}  // namespace

Result<Tiling> best_tiling(const LoadedModel& loaded, const TilingChoice& choice, std::size_t workers) {
  const Chain& chain = loaded.chain;
  const std::uint32_t first = chain.blocks.front().step ? kInputSteps : 0;
  const auto tiling_to = [&](std::uint32_t last) -> Result<Tiling> {
    TIDELINE_TRY(TiledPart part, make_tiles(loaded.model, chain, first, last, choice.grid));
    return Tiling{.first_block = first, .last_block = last, .part = std::move(part)};
  };
  if (choice.last_block) {
    if (*choice.last_block < first || *choice.last_block >= chain.output_cut())
      return Error{ErrorCode::kInvalidArgument, fmt::format("[tiles] the last block in tiles must be {} to {}, not {}", first,
                                                            chain.output_cut() - 1, *choice.last_block)};
    return tiling_to(*choice.last_block);
  }
  const auto furthest = last_tiled_block(loaded.model, chain, first);
  if (!furthest) return tiling_to(first);  // which says why not
  double behind = 0;
  for (std::uint32_t block = first; block < chain.block_count(); ++block)
    behind += static_cast<double>(chain.blocks[block].flops);
  double before = 0;
  std::optional<Tiling> best;
  double least = 0;
  for (std::uint32_t last = first; last <= *furthest; ++last) {
    before += static_cast<double>(chain.blocks[last].flops);
    behind -= static_cast<double>(chain.blocks[last].flops);
    // Where less crosses than before: behind a pool, and at the end.
    if (last < *furthest && chain.cuts[last + 1].bytes >= chain.cuts[last].bytes) continue;
    auto tiling = tiling_to(last);
    if (!tiling) {
      // Deeper, the result has fewer points than the grid has tiles.
      if (!best) return tiling;
      break;
    }
    const double time = before * tiling->part.work / static_cast<double>(std::max<std::size_t>(workers, 1)) + behind;
    if (best && time >= least) continue;
    least = time;
    best = std::move(*tiling);
  }
  return best ? std::move(*best) : tiling_to(*furthest);
}

Result<std::unique_ptr<TiledModel>> TiledModel::open(const LoadedModel& loaded, const Cluster& cluster, Transport& transport,
                                                     const TilingChoice& choice, const Control& control) {
  std::vector<std::string> nodes = choice.nodes;
  if (nodes.empty())
    for (const Node& node : cluster.nodes) nodes.push_back(node.name);
  TIDELINE_TRY(Tiling tiling, best_tiling(loaded, choice, nodes.size()));
  std::unique_ptr<TiledModel> tiled(new TiledModel(loaded, std::move(tiling)));
  const Tiling& made = tiled->tiling_;
  tiled->part_ = std::shared_ptr<const TiledPart>(std::shared_ptr<void>(), &made.part);
  if (made.first_block > 0) {
    TIDELINE_TRY(tiled->before_, load_here(loaded, 0, made.first_block - 1));
  }
  if (made.last_block + 1 < loaded.chain.block_count()) {
    TIDELINE_TRY(tiled->after_, load_here(loaded, made.last_block + 1, loaded.chain.block_count() - 1));
  }
  if (choice.reuse) {
    TIDELINE_TRY(OverlapTiles part,
                 make_overlap_tiles(loaded.model, loaded.chain, made.first_block, made.last_block, choice.grid));
    tiled->overlapping_ = std::make_shared<const OverlapTiles>(std::move(part));
  }
  TIDELINE_TRY(const Bytes picture_bytes, byte_size(made.part.input.dtype, made.part.input.shape));
  const std::string blank(picture_bytes, '\0');
  const std::span<const std::byte> picture = std::as_bytes(std::span(blank));
  std::vector<Tensor> sample;
  if (tiled->overlapping_) {
    TIDELINE_TRY(sample, overlap_inputs(*tiled->overlapping_, tiled->overlapping_->tiles.front().alone, picture, {}));
  } else {
    sample = tile_inputs(made.part, made.part.tiles.front(), picture);
  }
  TIDELINE_TRY(const TileModel tile,
               tile_model(loaded, tiled->overlapping_ ? tiled->overlapping_->onnx : made.part.onnx, sample, control));
  std::vector<TileCrew::Worker> workers;
  Error failure;
  for (const std::string& node : nodes) {
    const Plan whole{.planner = "tiles",
                     .model_sha256 = tile.chain.model_sha256,
                     .chain_sha256 = tile.chain.sha256,
                     .segments = {{.node = node, .first_block = 0, .last_block = tile.chain.block_count() - 1}}};
    TIDELINE_TRY(const Plan plan, complete_plan(whole, cluster));
    auto client = std::make_unique<ClusterClient>(transport, cluster);
    const auto pushed = [&](const std::string& to, Bytes done, Bytes total) {
      control.report({"Pushing tiles", static_cast<std::size_t>(100 * done / std::max<Bytes>(1, total)), 100, to});
    };
    if (const auto deployed = client->deploy(tile.model, tile.chain, plan, control.cancel, pushed); !deployed) {
      // The others do without it.
      if (deployed.error().code == ErrorCode::kCancelled) return deployed.error();
      tiled->absent_.push_back({.worker = node, .failure = deployed.error().message});
      failure = deployed.error();
      continue;
    }
    workers.push_back({.name = node, .compute = tiles_by(*client)});
    tiled->clients_.push_back(std::move(client));
  }
  if (workers.empty()) return failure;
  tiled->crew_ = std::make_unique<TileCrew>(std::move(workers));
  return tiled;
}

Result<TiledModel::Answer> TiledModel::run(const std::vector<Tensor>& inputs, SteadyTime deadline, const CancelToken& cancel) {
  const SteadyTime began = std::chrono::steady_clock::now();
  if (inputs.size() != 1) return Error{ErrorCode::kUnsupported, "[tiles] the model has more than one input"};
  Tensor picture{.spec = inputs[0].spec, .data = {}};
  if (before_) {
    TIDELINE_TRY(std::vector<Tensor> prepared, run_here(*before_, inputs, deadline, cancel));
    picture = std::move(prepared.front());
  } else {
    picture.data = Buffer::copy_of(inputs[0].data.span());
  }
  if (picture.spec.shape != part_->input.shape)
    return Error{ErrorCode::kInvalidArgument, fmt::format("[tiles] the image is {}, but the tiles were planned for {}",
                                                          describe(picture.spec), describe(part_->input))};
  TIDELINE_TRY(TileCrew::Answer merged, overlapping_ ? crew_->run(overlapping_, std::move(picture), deadline, cancel)
                                                     : crew_->run(part_, std::move(picture), deadline, cancel));
  Answer answer{.outputs = {},
                .shares = std::move(merged.shares),
                .taken_over = merged.taken_over,
                .shared = merged.shared,
                .work = merged.work};
  answer.shares.insert(answer.shares.end(), absent_.begin(), absent_.end());
  answer.in_tiles = std::chrono::steady_clock::now() - began;
  answer.outputs.push_back(std::move(merged.output));
  if (after_) {
    TIDELINE_TRY(answer.outputs, run_here(*after_, answer.outputs, deadline, cancel));
  }
  for (std::size_t i = 0; i < answer.outputs.size(); ++i) answer.outputs[i].spec.name = loaded_.chain.cuts.back().tensors[i].name;
  answer.latency = std::chrono::steady_clock::now() - began;
  return answer;
}

}  // namespace tideline
