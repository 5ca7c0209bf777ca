#include "runtime/executors/hosted_tiles.h"

#include <algorithm>
#include <cstring>
#include <set>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "core/base/log.h"
#include "models/neurons/dense_layer.h"
#include "net/wire/stored_tiles.h"
#include "planning/plan/tiling.h"
#include "runtime/executors/strip_executor.h"
#include "runtime/executors/tile_executor.h"

namespace tideline {
namespace {

// Products of three such numbers do not overflow.
constexpr std::int64_t kHostedSideMax = 1 << 16;
// Of the image, the merged result and one region for each worker. A 4K image takes 100 MB.
constexpr Bytes kHostedTileBytesMax = 512'000'000;
// Of speeds and operation counts, so that their sums and ratios stay finite.
constexpr double kStripMagnitudeMax = 1e30;
// Workers and gateway are at most two links from the source, and a worker may call the gateway.
constexpr std::size_t kHostedHopsMax = 3, kHostedPartsMax = 5;
// Sources do not know of each other. With next to no share, a stolen tile runs only while the thief has no work of its own, and
// is preempted by it (node/daemon/shares.h).
constexpr wire::Share kThiefShare{.compute_ppm = 100, .burst_ms = 1};

Error invalid_tiles(std::string_view why) { return {ErrorCode::kInvalidArgument, fmt::format("the task's tiles {}", why)}; }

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
  return !plan.parts.empty() && plan.parts.size() <= kHostedPartsMax && std::ranges::all_of(plan.parts, is_valid) &&
         plan.fallback_parts.empty() && plan.endings.empty();
}

bool returns_receipt(const wire::StartStream& plan) {
  if (plan.outputs.empty()) return false;
  return plan.outputs.back().dtype == DType::kInt64 && plan.outputs.back().shape == wire::Receipt::spec().shape;
}

double map_bytes(const TensorSpec& spec) {
  return sizeof(float) * static_cast<double>(spec.shape[1] * spec.shape[2] * spec.shape[3]);
}

// The bytes of its buffers on the source.
Result<double> check_grid(const HostedTiles& tiles) {
  if (!is_tile_span(tiles.rows) || !is_tile_span(tiles.columns) || !is_side(tiles.height) || !is_side(tiles.width))
    return invalid_tiles("have an invalid size");
  if (tiles.merges_on_gateway &&
      (!tiles.behind || tiles.tiles.size() > kGatewayTilesMax || !std::ranges::all_of(tiles.workers, returns_receipt)))
    return invalid_tiles("cannot be merged on a gateway");
  if (!covers_output(tiles)) return invalid_tiles("do not cover their result");
  const std::int64_t regions = std::ssize(tiles.workers) * tiles.input.shape[1] * tiles.rows.length * tiles.columns.length;
  return map_bytes(tiles.input) + map_bytes(tiles.output) + sizeof(float) * static_cast<double>(regions);
}

// Every strip then lies within so many lines.
bool is_strip_layout(const StripLayout& layout, std::int64_t lines) {
  return is_side(lines) && is_side(layout.lines) && is_side(layout.scale) && (layout.lines - 1) * layout.scale <= lines;
}

// A step may use only tensors of which an earlier step has made every line. Returns the bytes of all workers' inputs.
Result<double> check_strip_step(const StripPart& part, std::size_t number, std::int64_t workers) {
  const StripStep& step = part.steps[number];
  const auto is_made_here = [&](std::size_t tensor) {
    return tensor > 0 && tensor < part.tensors.size() && part.tensors[tensor].step == number &&
           part.tensors[tensor].layout.lines == step.layout.lines;
  };
  const auto is_made_before = [&](std::size_t tensor) {
    return tensor < part.tensors.size() && part.tensors[tensor].step < number &&
           std::ranges::count(part.steps[part.tensors[tensor].step].makes, tensor) > 0;
  };
  std::size_t inputs = step.makes.size() + step.kept.size() + step.reads.size();
  for (const StripStep::Read& read : step.reads) inputs += 2 * read.windows.size();
  if (inputs > limits::kFrameTensorsMax || step.makes.empty() || step.layout.scale != 1 ||
      !(step.flops >= 0 && step.flops <= kStripMagnitudeMax) || !std::ranges::all_of(step.makes, is_made_here) ||
      !std::ranges::all_of(step.kept, is_made_before))
    return invalid_tiles("have an invalid step");
  double bytes = 0;
  for (const StripStep::Read& read : step.reads) {
    if (read.tensor != 0 && !is_made_before(read.tensor)) return invalid_tiles("have an invalid step");
    const TensorSpec& spec = part.tensors[read.tensor].spec;
    const double line_bytes = map_bytes(spec) / static_cast<double>(spec.shape[part.axis]) + sizeof(std::int64_t);
    if (read.tensor == 0) bytes += map_bytes(spec);
    for (const StripStep::Window& window : read.windows) {
      if (!is_side(window.stride) || !is_tile_span({window.stride, window.padding, window.extent}) ||
          !is_strip_layout(window.made, window.made_lines))
        return invalid_tiles("have an invalid size");
      bytes += line_bytes * static_cast<double>(window.made_lines * window.stride + workers * window.extent);
    }
  }
  return bytes;
}

// The bytes of their buffers on the source.
Result<double> check_strips(const HostedTiles& tiles) {
  const StripPart& part = *tiles.strips;
  const std::size_t steps = part.steps.size();
  const auto is_speed = [](double speed) { return speed >= 1 / kStripMagnitudeMax && speed <= kStripMagnitudeMax; };
  if (tiles.workers.size() != steps * tiles.speeds.size() || !std::ranges::all_of(tiles.speeds, is_speed) ||
      tiles.merges_on_gateway)
    return invalid_tiles("have an invalid plan");
  for (std::size_t i = 0; i < tiles.workers.size(); ++i)
    if ((i + 1) % steps != 0 && !returns_receipt(tiles.workers[i])) return invalid_tiles("have an invalid plan");
  if ((part.axis != 2 && part.axis != 3) || part.tensors.empty() || part.tensors.front().spec != tiles.input ||
      part.steps.back().makes != std::vector{part.tensors.size() - 1})
    return invalid_tiles("do not cover their result");
  double held = map_bytes(tiles.input), sent = 0;
  for (const StripTensor& tensor : part.tensors) {
    if (!is_feature_map(tensor.spec) || !is_strip_layout(tensor.layout, tensor.spec.shape[part.axis]))
      return invalid_tiles("have an invalid size");
    held += map_bytes(tensor.spec);
  }
  for (std::size_t step = 0; step < steps; ++step) {
    TIDELINE_TRY(const double bytes, check_strip_step(part, step, std::ssize(tiles.speeds)));
    sent = std::max(sent, bytes);
  }
  return held + sent;
}

bool is_source_plan(const wire::StartStream& plan) {
  return is_part_plan(plan) && plan.parts.size() == 1 && plan.parts.front().way.empty() && plan.outputs.size() == 1;
}

// Without strips, such a worker would have no plan.
bool lacks_neurons(const HostedTiles& tiles, std::size_t worker) {
  return std::ranges::all_of(tiles.layers, [&](const HostedLayer& layer) { return layer.parts[worker].neurons.neurons.empty(); });
}

// The bytes of its buffers on the source.
Result<double> check_layer(const HostedLayer& layer, std::size_t workers) {
  const auto input = byte_size(DType::kFloat32, layer.input.shape), output = byte_size(DType::kFloat32, layer.output.shape);
  if (!input || !output || *input == 0 || *output == 0 || layer.input.shape.empty() || layer.output.shape.empty())
    return invalid_tiles("have an invalid size");
  const auto inputs = static_cast<Bytes>(layer.input.shape.back()), outputs = static_cast<Bytes>(layer.output.shape.back());
  const Bytes column_bytes = *input / inputs;
  if (column_bytes != *output / outputs) return invalid_tiles("have an invalid size");
  if (layer.parts.size() != workers || (layer.before && !is_source_plan(*layer.before)))
    return invalid_tiles("have an invalid plan");
  std::vector<std::uint32_t> neurons;
  double columns = 2 * static_cast<double>(inputs) + 4 * static_cast<double>(outputs);
  for (const HostedLayer::Part& part : layer.parts) {
    const NeuronPart& own = part.neurons;
    if (own.neurons.empty()) continue;
    if (!is_part_plan(part.plan) || !is_source_plan(part.standby)) return invalid_tiles("have an invalid plan");
    if (own.inputs.empty() || std::ranges::max(own.inputs) >= inputs) return invalid_tiles("have an invalid size");
    neurons.insert(neurons.end(), own.neurons.begin(), own.neurons.end());
    columns += static_cast<double>(own.inputs.size());
  }
  std::ranges::sort(neurons);
  if (neurons.size() != outputs || neurons.back() >= outputs || std::ranges::adjacent_find(neurons) != neurons.end())
    return invalid_tiles("do not cover their result");
  return columns * static_cast<double>(column_bytes);
}

// The same of the grid or the strips.
Result<double> check_spatial_part(const HostedTiles& tiles) {
  if (tiles.has_only_layers()) {
    if (!tiles.workers.empty() || tiles.input != tiles.layers.front().input) return invalid_tiles("have an invalid plan");
    return 0.0;
  }
  if (!is_feature_map(tiles.input) || !is_feature_map(tiles.output)) return invalid_tiles("have an invalid size");
  return tiles.strips ? check_strips(tiles) : check_grid(tiles);
}

// The geometry of a plan's divided part, and what each worker runs.
struct Division {
  BlockRange blocks;
  HostedTiles tiles;
  std::vector<NodePart> steps;
};

Result<Division> divide_into_tiles(const LoadedModel& loaded, const Plan& plan, const Control& control) {
  const PlanTiling& planned = *plan.tiling;
  TIDELINE_TRY(const Tiling tiling, best_tiling(loaded.model, loaded.chain, {planned.rows, planned.columns}, planned.last_block,
                                                planned.nodes.size()));
  const TiledPart& part = tiling.part;
  TIDELINE_TRY(const NodePart step, TileExecutor::make_step(loaded, part, nullptr, tile_codec(plan), control));
  return Division{{tiling.first_block, tiling.last_block},
                  {part.input, part.output, part.rows, part.columns, part.height, part.width, part.tiles},
                  {step}};
}

Result<Division> divide_into_strips(const LoadedModel& loaded, const Plan& plan, const Control& control) {
  TIDELINE_TRY(const BlockRange blocks, divided_blocks(loaded.model, loaded.chain, plan.tiling->last_block, "strips"));
  TIDELINE_TRY(StripPart part, make_strips(loaded.model, loaded.chain, blocks.first, blocks.last));
  TIDELINE_TRY(std::vector<NodePart> steps, StripExecutor::make_steps(loaded, part, control));
  for (StripStep& step : part.steps) step.onnx.clear();
  return Division{
      blocks, {.input = part.tensors.front().spec, .output = part.tensors.back().spec, .strips = part}, std::move(steps)};
}

// The spatial part is empty, and lies before the first layer.
Result<Division> divide_only_layers(const LoadedModel& loaded, const Plan& plan, const Control& /*control*/) {
  TIDELINE_TRY(const auto layers, dense_layers(loaded.model, loaded.chain, 0, plan.tiling->neurons->blocks));
  const TensorSpec& input = loaded.chain.cuts[layers.front()].tensors.front();
  return Division{{layers.front(), layers.front() - 1}, {.input = input, .output = input}, {}};
}

// Pushes the parts of one task.
class TilePusher {
 public:
  TilePusher(const Cluster& cluster, ClusterClient& client, const CancelToken& cancel)
      : cluster_(cluster), client_(client), cancel_(cancel) {}

  // Its outputs return to the source.
  Result<PlanParts> push(const NodePart& part, const std::string& node, const NodeShares& shares = {}) const {
    TIDELINE_TRY(const Plan plan, plan_on(part, node));
    return client_.push(*part.model, *part.chain, plan, cancel_, shares, {}, {}, part.staying);
  }

  // Its output is stored on `gateway`. The tile's origin returns with the receipt, which makes the output a part of a result:
  // whole results would go into the gateway's result folder.
  Result<PlanParts> push_delivering(const NodePart& tile, const std::string& node, const std::string& gateway,
                                    const NodeShares& shares) const {
    TIDELINE_TRY(const Plan plan, delivering_plan(tile, node, gateway));
    TIDELINE_TRY(PlanParts pushed, client_.push(*tile.model, *tile.chain, plan, cancel_, shares));
    const TensorSpec& origin = tile.chain->cuts.front().tensors.back();
    for (wire::StartStream::Part& part : pushed.parts)
      for (wire::ProgramStage& stage : part.program.stages) {
        if (stage.id > plan.segments.front().at) stage.inputs.insert(stage.inputs.begin(), origin.name);
        if (stage.id >= plan.segments.front().at) stage.outputs.insert(stage.outputs.begin(), origin.name);
        if (stage.keeps_answer) stage.sent_outputs = 1;
      }
    pushed.outputs.insert(pushed.outputs.begin(), origin);
    return pushed;
  }

  // Those from block `first` on, with the blocks before each.
  Status push_layers(const LoadedModel& loaded, const PlanTiling& planned, std::uint32_t first, HostedTiles& tiles) const {
    const std::string& source = cluster_.nodes[static_cast<std::size_t>(cluster_.source)].name;
    PlanNeurons how = *planned.neurons;
    how.outliers = 0;
    if (how.shares.empty()) how.shares = DividedExecutor::expected_speeds(cluster_, planned.nodes);
    TIDELINE_TRY(const auto blocks, dense_layers(loaded.model, loaded.chain, first, how.blocks));
    const std::vector<Cut>& cuts = loaded.chain.cuts;
    for (const std::uint32_t block : blocks) {
      HostedLayer layer{.block = block, .input = cuts[block].tensors.front(), .output = cuts[block + 1].tensors.front()};
      if (first < block) {
        TIDELINE_TRY(const PlanParts before, push(DividedExecutor::blocks_as_part(loaded, first, block - 1), source));
        layer.before = as_message(before);
      }
      TIDELINE_TRY(const DividedLayer::Division division, DividedLayer::divide(loaded, block, how, {.cancel = cancel_}));
      layer.parts.resize(division.parts.size());
      for (std::size_t i = 0; i < division.parts.size(); ++i) {
        if (!division.parts[i].model) continue;
        TIDELINE_TRY(const PlanParts plan, push(division.parts[i], planned.nodes[i]));
        TIDELINE_TRY(const PlanParts standby, push(division.parts[i], source));
        layer.parts[i] = {division.partition.parts[i], as_message(plan), as_message(standby)};
      }
      tiles.layers.push_back(std::move(layer));
      first = block + 1;
    }
    for (std::size_t i = planned.nodes.size(); !tiles.strips && i-- > 0;)
      if (lacks_neurons(tiles, i))
        for (HostedLayer& layer : tiles.layers) layer.parts.erase(layer.parts.begin() + static_cast<std::ptrdiff_t>(i));
    return {};
  }

 private:
  Result<Plan> plan_on(const NodePart& part, const std::string& node) const {
    TIDELINE_TRY(const Plan routed, complete_plan({.segments = {{.node = node}}}, cluster_));
    return part.plan_along(routed.route);
  }

  std::vector<std::size_t> path_of(const Plan& plan) const {
    std::vector<std::size_t> path;
    for (std::size_t at = 0; at <= plan.segments.front().at; ++at) path.push_back(node_index(cluster_, plan.route[at]));
    return path;
  }

  // On its way back, the route makes a detour to the gateway.
  Result<Plan> delivering_plan(const NodePart& tile, const std::string& node, const std::string& gateway) const {
    TIDELINE_TRY(Plan plan, plan_on(tile, node));
    TIDELINE_TRY(const Plan to_gateway, plan_on(tile, gateway));
    const std::vector<std::size_t> path = delivery_path(cluster_, path_of(plan), path_of(to_gateway));
    auto at = std::find(plan.route.begin() + plan.segments.front().at, plan.route.end(), cluster_.nodes[path.front()].name);
    for (std::size_t i = 1; i < path.size(); ++i)
      at = plan.route.insert(at + 1, {cluster_.nodes[path[i]].name, cluster_.nodes[path[i - 1]].name});
    plan.codecs.assign(plan.route.size() - 1, tile.codec);
    plan.result_to = {gateway};
    return plan;
  }

  const Cluster& cluster_;
  ClusterClient& client_;
  const CancelToken& cancel_;
};

}  // namespace

wire::StartStream as_message(const PlanParts& plan) {
  return {.task = "tiles", .camera = "tiles", .parts = plan.parts, .roots = plan.roots, .outputs = plan.outputs};
}

std::int64_t receipt_in(const std::vector<Tensor>& outputs) {
  std::int64_t number = 0;
  std::memcpy(&number, outputs.back().data.data(), sizeof(number));
  return number;
}

Status check_hosted_tiles(const HostedTiles& tiles) {
  if ((tiles.strips && tiles.strips->steps.empty()) || tiles.worker_count() == 0 ||
      tiles.worker_count() > HostedTiles::kWorkersMax)
    return invalid_tiles(fmt::format("need 1 to {} nodes", HostedTiles::kWorkersMax));
  if (!std::ranges::all_of(tiles.workers, is_part_plan) || (tiles.behind && !is_part_plan(*tiles.behind)))
    return invalid_tiles("have an invalid plan");
  TIDELINE_TRY(double bytes, check_spatial_part(tiles));
  for (const HostedLayer& layer : tiles.layers) {
    TIDELINE_TRY(const double own, check_layer(layer, tiles.worker_count()));
    bytes = std::max(bytes, own);
  }
  for (std::size_t i = 0; tiles.has_only_layers() && i < tiles.worker_count(); ++i)
    if (lacks_neurons(tiles, i)) return invalid_tiles("have a node without work");
  if (bytes > kHostedTileBytesMax)
    return invalid_tiles(fmt::format("need more than {} on their source", format_bytes(kHostedTileBytesMax)));
  return {};
}

Result<PushedTiles> push_tiles(const LoadedModel& loaded, const Cluster& cluster, ClusterClient& client, const Plan& plan,
                               const std::optional<std::string>& gateway, const CancelToken& cancel) {
  TIDELINE_CHECK_OK(check_tiled_plan(plan, cluster, shape_of(loaded.chain)));
  const PlanTiling& planned = *plan.tiling;
  if (planned.reuse || !loaded.chain.input)
    return invalid_tiles("must be of an image, without overlap reuse, for a node to cut them");
  const auto divide = planned.kind == PlanTiling::Kind::kStrips ? divide_into_strips
                      : planned.neurons                         ? divide_only_layers
                                                                : divide_into_tiles;
  TIDELINE_TRY(Division division, divide(loaded, plan, {.cancel = cancel}));
  const TilePusher pusher(cluster, client, cancel);
  const std::string& source = cluster.nodes[static_cast<std::size_t>(cluster.source)].name;
  TIDELINE_TRY(PlanParts before, pusher.push(DividedExecutor::blocks_as_part(loaded, 0, division.blocks.first - 1), source));
  before.outputs = loaded.chain.cuts.back().tensors;
  HostedTiles& tiles = division.tiles;
  tiles.is_stealing = gateway.has_value();
  const std::string& last_node = gateway && !gateway->empty() ? *gateway : source;
  if (planned.neurons) TIDELINE_CHECK_OK(pusher.push_layers(loaded, planned, division.blocks.last + 1, tiles));
  const std::uint32_t first = (tiles.layers.empty() ? division.blocks.last : tiles.layers.back().block) + 1;
  const std::uint32_t last = loaded.chain.block_count() - 1;
  tiles.merges_on_gateway =
      first <= last && last_node != source && std::size_t{planned.rows} * planned.columns <= kGatewayTilesMax;
  if (tiles.merges_on_gateway) {
    TIDELINE_TRY(PlanParts merging, pusher.push(DividedExecutor::blocks_as_part(loaded, first, last), last_node));
    merging.parts.back().program.stages.front().kept_inputs = 1;  // its input is merged from stored tiles
    tiles.behind = as_message(merging);
  } else if (first <= last) {
    TIDELINE_TRY(const PlanParts behind,
                 pusher.push(DividedExecutor::blocks_as_part(loaded, first, last, tile_codec(plan)), last_node));
    tiles.behind = as_message(behind);
  }
  const std::vector<double> speeds = DividedExecutor::expected_speeds(cluster, planned.nodes);
  const auto add_worker = [&](const std::string& node, double speed) -> Status {
    const NodeShares shares = gateway && node != source ? NodeShares{{node, kThiefShare}} : NodeShares();
    std::vector<wire::StartStream> plans;
    for (const NodePart& step : division.steps) {
      TIDELINE_TRY(const PlanParts pushed, tiles.merges_on_gateway ? pusher.push_delivering(step, node, last_node, shares)
                                                                   : pusher.push(step, node, shares));
      plans.push_back(as_message(pushed));
    }
    tiles.workers.insert(tiles.workers.end(), plans.begin(), plans.end());
    if (tiles.strips) tiles.speeds.push_back(speed);
    return {};
  };
  for (std::size_t i = 0; i < planned.nodes.size(); ++i) {
    const std::string& node = planned.nodes[i];
    const Status added = add_worker(node, speeds[i]);
    if (added) continue;
    if (node == source || planned.neurons || cancel.cancelled() || (tiles.workers.empty() && node == planned.nodes.back()))
      return added.error();
    log(LogLevel::kWarning, fmt::format("node '{}' is left out until the next plan: {}", node, added.error().message));
  }
  TIDELINE_CHECK_OK(check_hosted_tiles(tiles));
  return PushedTiles{std::move(before), std::move(tiles)};
}

}  // namespace tideline
