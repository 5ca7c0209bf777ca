#include "planning/plan/tiling.h"

#include "core/codec/codec.h"

#include <algorithm>
#include <functional>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace tideline {
namespace {

// Their sum must stay finite.
constexpr double kNeuronShareMax = 1e9;

std::string neurons_conflict(const PlanTiling& tiling) {
  if (tiling.kind == PlanTiling::Kind::kNeurons && (!tiling.neurons || tiling.last_block))
    return "neurons have a list of blocks, and no last block";
  if (!tiling.neurons) return "";
  if (tiling.kind == PlanTiling::Kind::kTiles) return "neurons are divided alone or behind strips, not behind tiles";
  const PlanNeurons& neurons = *tiling.neurons;
  if (std::ranges::adjacent_find(neurons.blocks, std::greater_equal<>()) != neurons.blocks.end())
    return "the blocks that are divided by neurons must be in ascending order, each once";
  if (!(neurons.outliers >= 0 && neurons.outliers <= 1)) return "the share of outliers must be 0 to 1";
  if (neurons.shares.empty()) return "";
  if (neurons.shares.size() != tiling.nodes.size())
    return fmt::format("there must be one share for each of the named nodes; found {} shares and {} nodes", neurons.shares.size(),
                       tiling.nodes.size());
  if (!std::ranges::all_of(neurons.shares, [](double share) { return share >= 0 && share <= kNeuronShareMax; }) ||
      std::ranges::max(neurons.shares) == 0)
    return fmt::format("shares must be 0 to {:g}, and not all 0", kNeuronShareMax);
  return "";
}

}  // namespace

std::string codec_conflict(const PlanTiling& tiling, const std::vector<std::string>& codecs) {
  if (codecs.size() > 1) return "tiles take one codec for all links";
  if (codecs.empty() || codecs.front() == "raw") return "";
  if (tiling.kind != PlanTiling::Kind::kTiles || tiling.reuse)
    return "strips, neurons and reused overlaps exchange values at every layer, where a codec's errors would add up; use a grid "
           "of tiles";
  const auto is_named = [&](const NamedCodec& codec) { return codec.name == codecs.front(); };
  return std::ranges::any_of(tideline::codecs(), is_named) ? ""
                                                           : codecs.front() + " encodes images, but tiles are normalised numbers";
}

std::vector<std::size_t> delivery_path(const Cluster& cluster, const std::vector<std::size_t>& to_worker,
                                       const std::vector<std::size_t>& to_gateway) {
  const std::size_t worker = to_worker.back(), gateway = to_gateway.back();
  if (std::ranges::count(to_worker, gateway) > 0) return {gateway};
  const auto is_direct = [&](const Link& link) {
    return link.from == static_cast<NodeId>(worker) && link.to == static_cast<NodeId>(gateway);
  };
  if (std::ranges::any_of(cluster.links, is_direct)) return {worker, gateway};
  return {std::find_first_of(to_gateway.rbegin(), to_gateway.rend(), to_worker.begin(), to_worker.end()).base() - 1,
          to_gateway.end()};
}

std::string tiling_conflict(const Plan& plan) {
  if (!plan.tiling) return "";
  if (plan.route.size() > 1 || plan.segments.size() != 1) return "a tiled plan has one segment, and the source as its route";
  if (!plan.inner_cuts.empty()) return "a tiled plan has no inner_cuts";
  if (std::string conflict = neurons_conflict(*plan.tiling); !conflict.empty()) return conflict;
  if (std::string conflict = codec_conflict(*plan.tiling, plan.codecs); !conflict.empty()) return conflict;
  const std::uint32_t last = plan.segments.front().last_block;
  if (plan.tiling->last_block.value_or(0) > last)
    return fmt::format("the last block in {} must be 0 to {}, not {}", kind_name(*plan.tiling), last, *plan.tiling->last_block);
  return "";
}

Status check_tiled_plan(const Plan& plan, const Cluster& cluster, const ProgramShape& shape) {
  if (const std::string conflict = tiling_conflict(plan); !conflict.empty()) return Error{ErrorCode::kInvalidArgument, conflict};
  if (shape.chain != nullptr && shape.chain->noise)
    return Error{ErrorCode::kUnsupported,
                 "tiles and strips send parts of the input to other nodes, and cannot be used with `noise` in model.yaml"};
  Plan undivided = plan;
  undivided.tiling.reset();
  undivided.codecs.clear();
  undivided.route = {plan.segments.front().node};
  TIDELINE_TRY(undivided, deliver_to(undivided, cluster, plan.result_to));
  TIDELINE_TRY([[maybe_unused]] const Program program, lower(undivided, cluster, shape));
  return {};
}

Plan make_tiled_plan(PlanTiling tiling, const Cluster& cluster, const Sha256& model_sha256, const ProgramShape& shape) {
  const std::string& source = cluster.nodes[static_cast<std::size_t>(cluster.source)].name;
  return {.planner = kind_name(tiling),
          .model_sha256 = model_sha256,
          .chain_sha256 = shape.chain_sha256,
          .route = {source},
          .segments = {{.at = 0, .node = source, .first_block = 0, .last_block = shape.block_count - 1}},
          .tiling = std::move(tiling)};
}

const char* kind_name(const PlanTiling& tiling) {
  if (tiling.kind == PlanTiling::Kind::kTiles) return "tiles";
  return tiling.kind == PlanTiling::Kind::kStrips ? "strips" : "neurons";
}

std::optional<PlanTiling> tiling_named(std::string_view word) {
  if (word == "strips") return PlanTiling{.kind = PlanTiling::Kind::kStrips};
  if (word == "neurons") return PlanTiling{.kind = PlanTiling::Kind::kNeurons, .neurons = PlanNeurons{}};
  if (word == "strips+neurons") return PlanTiling{.kind = PlanTiling::Kind::kStrips, .neurons = PlanNeurons{}};
  return std::nullopt;
}

std::string describe(const PlanTiling& tiling) {
  std::string how = kind_name(tiling);
  if (tiling.kind == PlanTiling::Kind::kTiles) how = fmt::format("{}x{} tiles", tiling.rows, tiling.columns);
  if (tiling.kind == PlanTiling::Kind::kStrips && tiling.neurons) how += " and neurons";
  return tiling.nodes.empty() ? how : fmt::format("{} on {}", how, fmt::join(tiling.nodes, ", "));
}

}  // namespace tideline
