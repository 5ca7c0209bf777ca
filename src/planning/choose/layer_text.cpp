#include "planning/choose/layer_text.h"

#include <algorithm>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "models/load/variants.h"
#include "planning/choose/placement_text.h"
#include "planning/plan/tiling.h"
#include "planning/profile/network_blocks.h"

namespace tideline {
namespace {

std::string layer_name(const Profile& blocks, std::uint32_t block) {
  constexpr std::size_t kNameBytesMax = 200;
  return block < blocks.blocks.size() ? printable(blocks.blocks[block].name, kNameBytesMax) : fmt::format("block {}", block);
}

std::string cuts_in_words(const Profile& blocks, const Plan& plan) {
  const std::vector<PlanSegment>& segments = plan.segments;
  if (segments.size() == 1) return "everything on " + segments.front().node;
  const std::string node = network_node(blocks, plan);
  std::vector<std::string> parts;
  if (!node.empty()) {
    for (const PlanSegment& segment : segments)
      if (segment.node != node)
        parts.push_back(layer_range(blocks, segment.first_block, segment.last_block) + " on " + segment.node);
    return fmt::format("network on {}, {}", node, fmt::join(parts, ", "));
  }
  for (std::size_t i = 0; i + 1 < segments.size(); ++i)
    parts.push_back(fmt::format("after {}{} to {}", layer_name(blocks, segments[i].last_block),
                                i == 0 ? " from " + segments[i].node : "", segments[i + 1].node));
  return fmt::format("split {}", fmt::join(parts, ", "));
}

}  // namespace

Profile outline_of(const LoadedModel& loaded, const Plan& plan) {
  Profile outline;
  const auto model = variant_of(loaded, plan.variant);
  if (!model) return outline;
  const auto chain = chain_to(**model, (*model)->chain.exit ? "" : plan.exit.value_or(""));
  if (!chain) return outline;
  for (const Block& block : (*chain)->blocks)
    outline.blocks.push_back(
        {.name = block.name, .time = Millis(static_cast<double>(block.flops)), .parameter_bytes = block.parameter_bytes});
  return outline;
}

std::string network_node(const Profile& blocks, const Plan& plan) {
  if (blocks.blocks.empty()) return {};
  BlockSpan network = network_blocks(blocks);
  // As for the planner's best split.
  if (network.first == network.last) network = model_blocks(blocks);
  for (const PlanSegment& segment : plan.segments)
    if (segment.first_block <= network.first && segment.last_block >= network.last) return segment.node;
  return {};
}

std::string plan_label(const Cluster& cluster, const Profile& blocks, const Plan& plan) {
  if (plan.tiling) return describe(*plan.tiling);
  return fmt::format("{}{}{}{}{}", plan.variant.empty() ? "" : plan.variant + ": ", cuts_in_words(blocks, plan),
                     by_way_of(cluster, plan), plan.exit ? " up to exit " + printable(*plan.exit) : "", codecs_text(plan));
}

std::string layer_range(const Profile& blocks, std::uint32_t first, std::uint32_t last) {
  return layer_name(blocks, first) + (first == last ? "" : " .. " + layer_name(blocks, last));
}

}  // namespace tideline
