#include "planning/choose/source_policy.h"

#include <algorithm>

#include <fmt/format.h>

#include "models/load/configured.h"

namespace tideline {

bool SourcePolicy::allows_sample(const Chain& chain, std::size_t node) const {
  return !chain.noise && (kept_blocks == 0 || std::ranges::find(sources, node) != sources.end());
}

Status SourcePolicy::check_plan(const Plan& plan, const Cluster& cluster, const Chain& chain) const {
  if (kept_blocks == 0) return {};
  const std::string& source = cluster.nodes[static_cast<std::size_t>(cluster.source)].name;
  if (plan.tiling)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("[plan] tiles and strips send parts of the input to other nodes, but it must stay on '{}'", source)};
  // lower() refuses it.
  if (plan.segments.empty()) return {};
  const PlanSegment& first = plan.segments.front();
  const std::uint32_t done = (plan.route.empty() || first.at == 0) && first.node == source ? first.last_block + 1 : 0;
  if (done >= std::min({kept_blocks, chain.block_count(), chain.exit ? chain.exit->after + 1 : kept_blocks})) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("[plan] it leaves '{}' at cut {}, but {} blocks must stay on the source", source, done, kept_blocks)};
}

Status check_source_is_meant(const Cluster& cluster) {
  if (!cluster.has_implicit_cloud_source) return {};
  return Error{
      ErrorCode::kInvalidArgument,
      fmt::format("the input must stay on the source, but the cluster file names no `source`, and its first node '{}' is "
                  "of tier cloud: name the node that may see the input with `source:` (in a file of `version: 2`)",
                  cluster.nodes.front().name)};
}

Result<KeptInputs> keep_inputs(const Chain& chain, const std::string& config, std::uint32_t asked) {
  KeptInputs kept{.blocks = asked, .input = {}};
  if (asked == 0 || asked >= chain.block_count()) return kept;
  const auto crosses = [&](std::uint32_t cut, const std::string& name) {
    return std::ranges::count(chain.cuts[cut].tensors, name, &TensorSpec::name) > 0;
  };
  std::vector<std::string> inputs;
  for (const TensorSpec& input : chain.cuts[chain.input_cut()].tensors) {
    // What the steps of the input section make is not in cut 0.
    const bool is_allowed = asked <= chain.input_cut() && !crosses(0, input.name);
    if (!is_allowed && crosses(asked, input.name)) inputs.push_back(input.name);
  }
  // Standard input has been read already.
  if (!inputs.empty() && config != "-") {
    TIDELINE_TRY(const Configured configured, configure({.config = config, .needs_labels = false}));
    for (const std::string& fixed : configured.fixed_inputs()) std::erase(inputs, fixed);
  }
  for (const std::string& input : inputs)
    for (; kept.blocks < chain.block_count() && crosses(kept.blocks, input); ++kept.blocks) kept.input = input;
  return kept;
}

}  // namespace tideline
