#include "runtime/executors/hosted_tiles.h"

#include <algorithm>
#include <set>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "core/base/log.h"
#include "planning/plan/tiling.h"
#include "runtime/executors/tile_executor.h"

namespace tideline {
namespace {

// Products of three such numbers do not overflow.
constexpr std::int64_t kHostedSideMax = 1 << 16;
// Of the image, the merged result and one region for each worker. A 4K image takes 100 MB.
constexpr Bytes kHostedTileBytesMax = 512'000'000;
// Admission uses no node that is further from the source.
constexpr std::size_t kHostedHopsMax = 2;
// Sources do not know of each other. With next to no share, a stolen tile runs only while the thief has no work of its own, and
// is preempted by it (node/daemon/shares.h).
constexpr wire::Share kThiefShare{.compute_ppm = 100, .burst_ms = 1};

Error invalid_tiles(std::string_view why) {
  return {ErrorCode::kInvalidArgument, fmt::format("[tiles] the task's tiles {}", why)};
}

bool is_side(std::int64_t length) { return length >= 1 && length <= kHostedSideMax; }

bool is_feature_map(const TensorSpec& spec) {
  return spec.dtype == DType::kFloat32 && spec.shape.size() == 4 && spec.shape[0] == 1 &&
         std::ranges::all_of(spec.shape, is_side);
}

bool is_tile_span(const TileSpan& span) {
  return is_side(span.length) && (span.scale == 0 || is_side(span.scale)) && span.before >= -kHostedSideMax &&
         span.before <= kHostedSideMax;
}

// Whether pieces of that length cover the side, and nothing beyond it.
bool covers_side(const std::set<std::int64_t>& starts, std::int64_t length, std::int64_t side) {
  std::int64_t end = 0;
  for (const std::int64_t start : starts) {
    if (start < 0 || start > end) return false;
    end = start + length;
  }
  return end == side && starts.size() <= kTileGridMax;
}

bool covers_output(const HostedTiles& tiles) {
  std::set<std::int64_t> rows, columns;
  std::set<std::pair<std::int64_t, std::int64_t>> distinct;
  for (const Tile& tile : tiles.tiles) {
    rows.insert(tile.row);
    columns.insert(tile.column);
    distinct.emplace(tile.row, tile.column);
  }
  return distinct.size() == rows.size() * columns.size() && covers_side(rows, tiles.height, tiles.output.shape[2]) &&
         covers_side(columns, tiles.width, tiles.output.shape[3]);
}

bool is_part_plan(const wire::StartStream& plan) {
  const auto is_valid = [](const wire::StartStream::Part& part) {
    return part.way.size() <= kHostedHopsMax && !part.program.stages.empty();
  };
  return !plan.parts.empty() && plan.parts.size() <= kHostedHopsMax + 1 && std::ranges::all_of(plan.parts, is_valid) &&
         plan.fallback_parts.empty() && plan.endings.empty();
}

wire::StartStream as_message(const PlanParts& plan) {
  return {.task = "tiles", .camera = "tiles", .parts = plan.parts, .roots = plan.roots, .outputs = plan.outputs};
}

}  // namespace

Status check_hosted_tiles(const HostedTiles& tiles) {
  if (tiles.workers.empty() || tiles.workers.size() > HostedTiles::kWorkersMax)
    return invalid_tiles(fmt::format("need 1 to {} nodes", HostedTiles::kWorkersMax));
  if (!std::ranges::all_of(tiles.workers, is_part_plan) || (tiles.behind && !is_part_plan(*tiles.behind)))
    return invalid_tiles("have an invalid plan");
  if (!is_feature_map(tiles.input) || !is_feature_map(tiles.output) || !is_tile_span(tiles.rows) ||
      !is_tile_span(tiles.columns) || !is_side(tiles.height) || !is_side(tiles.width))
    return invalid_tiles("have an invalid size");
  if (!covers_output(tiles)) return invalid_tiles("do not cover their result");
  const auto values = [](const TensorSpec& spec) { return spec.shape[1] * spec.shape[2] * spec.shape[3]; };
  const std::int64_t regions = std::ssize(tiles.workers) * tiles.input.shape[1] * tiles.rows.length * tiles.columns.length;
  if (static_cast<Bytes>(values(tiles.input) + values(tiles.output) + regions) * sizeof(float) > kHostedTileBytesMax)
    return invalid_tiles(fmt::format("need more than {} on their source", format_bytes(kHostedTileBytesMax)));
  return {};
}

Result<PushedTiles> push_tiles(const LoadedModel& loaded, const Cluster& cluster, ClusterClient& client, const Plan& plan,
                               const std::optional<std::string>& gateway, const CancelToken& cancel) {
  TIDELINE_CHECK_OK(check_tiled_plan(plan, cluster, shape_of(loaded.chain)));
  const PlanTiling& planned = *plan.tiling;
  if (planned.kind != PlanTiling::Kind::kTiles || planned.reuse || !loaded.chain.input)
    return invalid_tiles("must be a grid on an image, without overlap reuse, for a node to cut them");
  TIDELINE_TRY(const Tiling tiling, best_tiling(loaded.model, loaded.chain, {planned.rows, planned.columns}, planned.last_block,
                                                planned.nodes.size()));
  const auto push = [&](const NodePart& part, const std::string& node, const NodeShares& shares) -> Result<PlanParts> {
    TIDELINE_TRY(const Plan routed, complete_plan({.segments = {{.node = node}}}, cluster));
    return client.push(*part.model, *part.chain, part.plan_along(routed.route), cancel, shares);
  };
  const std::string& source = cluster.nodes[static_cast<std::size_t>(cluster.source)].name;
  TIDELINE_TRY(PlanParts before, push(DividedExecutor::blocks_as_part(loaded, 0, tiling.first_block - 1), source, {}));
  before.outputs = loaded.chain.cuts.back().tensors;
  const TiledPart& part = tiling.part;
  HostedTiles tiles{.input = part.input,
                    .output = part.output,
                    .rows = part.rows,
                    .columns = part.columns,
                    .height = part.height,
                    .width = part.width,
                    .tiles = part.tiles,
                    .is_stealing = gateway.has_value()};
  if (const std::uint32_t last = loaded.chain.block_count() - 1; tiling.last_block < last) {
    TIDELINE_TRY(const PlanParts behind, push(DividedExecutor::blocks_as_part(loaded, tiling.last_block + 1, last),
                                              gateway && !gateway->empty() ? *gateway : source, {}));
    tiles.behind = as_message(behind);
  }
  TIDELINE_TRY(const NodePart step, TileExecutor::make_step(loaded, part, nullptr, {.cancel = cancel}));
  for (const std::string& node : planned.nodes) {
    const auto pushed = push(step, node, gateway && node != source ? NodeShares{{node, kThiefShare}} : NodeShares());
    if (pushed)
      tiles.workers.push_back(as_message(*pushed));
    else if (node == source || cancel.cancelled() || (tiles.workers.empty() && node == planned.nodes.back()))
      return pushed.error();
    else
      log(LogLevel::kWarning, fmt::format("[tiles] node '{}' is left out until the next plan: {}", node, pushed.error().message));
  }
  TIDELINE_CHECK_OK(check_hosted_tiles(tiles));
  return PushedTiles{std::move(before), std::move(tiles)};
}

}  // namespace tideline
