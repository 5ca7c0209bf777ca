#include "planning/choose/node_caches.h"

#include <algorithm>
#include <string>
#include <string_view>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "planning/choose/plan_answer.h"

namespace tideline {
namespace {

// By a number as `--cuts` has it, the block before the cut, or with `chain` the tensor that crosses it. At least the number of
// blocks if there is no such cut.
template <class Blocks>
std::uint32_t cache_cut(const std::string& name, const Blocks& blocks, const Chain* chain) {
  const auto is_there = [&](std::uint32_t cut) {
    return name == std::to_string(cut) || name == blocks[cut - 1].name ||
           (chain != nullptr && chain->cuts[cut].tensors.size() == 1 && name == chain->cuts[cut].tensors[0].name);
  };
  std::uint32_t cut = 1;
  while (cut < blocks.size() && !is_there(cut)) ++cut;
  return cut;
}

Status share_cache(const LoadedModel& loaded, const CacheGate& section, GatedCache& cache) {
  const auto unsupported = [&](std::string_view why) {
    return Error{ErrorCode::kUnsupported, fmt::format("gate `{}` cannot be shared: {}", printable(name_of(section)), why)};
  };
  if (cache.after < loaded.chain.noise_cut)
    return unsupported("it is in front of the `noise`, and other callers could probe the features there: move `at` behind it");
  // A key of similar features hardly changes with a small input such as a threshold, so callers must agree on all but one.
  if (cache.distance > 0 && loaded.chain.cuts[0].tensors.size() > loaded.named_inputs.size() + 1)
    return unsupported(
        "the model has several inputs, and a key could miss a difference in one: fix the others with --input "
        "NAME=FILE, or set distance: 0");
  Sha256Stream hash;
  for (const Tensor& input : loaded.sample) {
    if (std::ranges::count(loaded.named_inputs, input.spec.name) == 0) continue;
    hash.update(fmt::format("{}:{} {}:", input.spec.name.size(), input.spec.name, describe(input.spec)));
    hash.update({reinterpret_cast<const char*>(input.data.data()), input.data.size()});
  }
  cache.named_inputs = hash.finish();
  cache.shared = section.shared;
  return {};
}

}  // namespace

Result<std::vector<GatedCache>> gated_caches(const LoadedModel& loaded) {
  const Chain& chain = loaded.chain;
  std::vector<GatedCache> caches;
  for (const GateSection& gate : loaded.gates) {
    const auto* section = std::get_if<CacheGate>(&gate);
    if (section == nullptr || section->at.empty()) continue;
    const std::uint32_t cut = cache_cut(section->at, chain.blocks, &chain);
    if (cut >= chain.block_count()) {
      std::vector<std::string_view> names;
      for (std::uint32_t i = 0; i + 1 < chain.block_count(); ++i) names.emplace_back(chain.blocks[i].name);
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("gate `{}`: no such cut; a cache can be placed after: {}", printable(name_of(gate)),
                               printable(fmt::format("{}", fmt::join(names, ", ")), 1000))};
    }
    caches.push_back({.after = cut,
                      .distance = section->distance,
                      .size = section->size,
                      .check = section->check,
                      .eviction = section->eviction,
                      .max_age_ms = section->max_age_ms,
                      .same = same_rule(loaded.result_parts)});
    if (!section->shared.empty()) TIDELINE_CHECK_OK(share_cache(loaded, *section, caches.back()));
  }
  return caches;
}

void find_shared_cut(const std::vector<GateSection>& gates, const Chain* chain, PlanInputs& inputs) {
  for (const GateSection& gate : gates) {
    const auto* section = std::get_if<CacheGate>(&gate);
    if (section == nullptr || section->shared.empty()) continue;
    const std::vector<BlockProfile>& blocks = inputs.profiles.front()->blocks;
    if (const std::uint32_t cut = cache_cut(section->at, blocks, chain); cut < blocks.size())
      inputs.shared_cut = std::min(cut, inputs.shared_cut.value_or(cut));
    else
      inputs.notes.push_back(
          fmt::format("the plan does not place the shared cache: `at` must name a block, not '{}'", printable(section->at)));
  }
}

void prefer_edge_cache(std::string_view planner, PlanAnswer& answer, const CancelToken& cancel) {
  if (!answer.inputs.shared_cut || answer.cluster.nodes.size() < 2) return;
  const auto give_up = [&](std::string_view why) {
    answer.question.shared_cut.reset();
    answer.inputs.notes.push_back(fmt::format("the planner does not place the shared cache on an edge node: {}", why));
  };
  if (planner != "auto" && planner != "labels" && planner != "exhaustive")
    return give_up("that needs --planner auto, without --split");
  if (std::ranges::count(answer.cluster.nodes, Tier::kEdge, &Node::tier) == 0) return give_up("the cluster has none");
  answer.question.shared_cut = answer.inputs.shared_cut;
  if (!answer.question.edge_block()) return give_up("its cut is among the blocks that stay on the source");
  PlanRequest request = answer.request(cancel);
  request.question.objective = request.question.goal();
  request.question.pareto.clear();
  if (const auto planned = run_planner(request, "auto"); !planned)
    give_up(planned.error().code == ErrorCode::kInfeasible ? "none can run its block within the limits"
                                                           : planned.error().message);
}

}  // namespace tideline
