#include "planning/choose/other_cuts.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <numeric>
#include <utility>

#include "core/codec/video.h"
#include "core/platform/memory_ceiling.h"
#include "planning/plan/image_cuts.h"

namespace tideline {
namespace {

// A range of the work before a cut, as a share of the whole model's.
struct WorkRange {
  double least = 0;
  double most = 0;
};
constexpr std::array<WorkRange, 3> kCommonRanges{{{0.1, 0.35}, {0.35, 0.6}, {0.6, 0.85}}};
// Of the planned cut's work. The input itself would overload a server for whose sake the task is split.
constexpr WorkRange kShallowerRange{0.3, 0.7};
// The planned segment and one for each common cut, or those of three cuts and a standby.
constexpr Bytes kCopiesOnANode = 4;

// Counts of operations that are further from the measured shares do not describe the model.
constexpr double kOperationsErrorMax = 0.25;

// By cut.
template <typename Blocks, typename Work>
std::vector<double> shares_before_cuts(const Blocks& blocks, Work work_of) {
  std::vector<double> work{0};
  for (const auto& block : blocks) work.push_back(work.back() + work_of(block));
  const double whole = work.back();
  for (double& part : work) part = whole > 0 ? part / whole : 0;
  return work;
}

// Operations are the same for all callers, whoever has measured their profiles, so these share the server's segments.
std::vector<double> common_shares(const Chain& chain, const std::vector<double>& measured) {
  const std::vector<double> counted =
      shares_before_cuts(chain.blocks, [](const Block& block) { return static_cast<double>(block.flops); });
  const auto is_near = [](double a, double b) { return std::abs(a - b) <= kOperationsErrorMax; };
  return std::ranges::equal(counted, measured, is_near) ? counted : measured;
}

// In each range the cut with the fewest bytes, and of those the most central.
std::vector<std::uint32_t> smallest_cuts(const Chain& chain, const std::vector<double>& work,
                                         const std::vector<WorkRange>& ranges, const std::vector<std::uint32_t>& allowed) {
  std::vector<std::uint32_t> found;
  for (const WorkRange& range : ranges) {
    const auto rank = [&](std::uint32_t cut) {
      return std::pair(chain.cuts[cut].bytes, std::abs(work[cut] - std::midpoint(range.least, range.most)));
    };
    std::uint32_t best = 0;
    for (std::uint32_t cut = 1; cut < chain.blocks.size(); ++cut) {
      const bool is_allowed = allowed.empty() || std::ranges::binary_search(allowed, cut);
      if (is_allowed && work[cut] > range.least && work[cut] <= range.most && (best == 0 || rank(cut) < rank(best))) best = cut;
    }
    if (best > 0) found.push_back(best);
  }
  return found;
}

// Even a cut with a smaller tensor costs the upload of its segments.
bool crosses_metered_link(const Plan& plan, const Cluster& cluster) {
  const auto is_on_route = [&](NodeId node) {
    return std::ranges::count(plan.route, cluster.nodes[static_cast<std::size_t>(node)].name) > 0;
  };
  return std::ranges::any_of(cluster.links, [&](const Link& link) {
    return (link.is_marked_metered || link.monthly_bytes > 0) && is_on_route(link.from) && is_on_route(link.to);
  });
}

bool holds_all_copies(const Chain& chain, const Node& node) {
  Bytes weights = 0, activations = 0;
  for (const Block& block : chain.blocks) {
    weights += block.parameter_bytes;
    activations = std::max(activations, block.activation_bytes);
  }
  return !node.memory_bytes || kCopiesOnANode * (weights + activations) <= usable_memory(*node.memory_bytes);
}

bool is_plain(const Chain& chain, const Plan& plan) {
  const auto codes_pictures = [](const std::string& codec) {
    return is_image_codec(codec) || codec == name_of(kVideo) || codec == name_of(kKeyFrames);
  };
  return chain.state.empty() && chain.noise_cut == 0 && plan.chain_sha256 == chain.sha256 && plan.inner_cuts.empty() &&
         plan.variant.empty() && plan.result_to == ResultTo::kSource && std::ranges::none_of(plan.codecs, codes_pictures);
}

}  // namespace

std::optional<LastCut> last_cut_of(const Plan& plan) {
  const std::vector<std::string>& route = plan.route;
  if (plan.tiling || route.size() < 3 || !std::equal(route.begin(), route.end(), route.rbegin())) return std::nullopt;
  const auto at = static_cast<std::uint32_t>(route.size() / 2 - 1);
  const auto last = std::ranges::find(plan.segments, at + 1, &PlanSegment::at);
  if (last == plan.segments.end() || std::ranges::count(route, last->node) > 1) return std::nullopt;
  return LastCut{route[at], last->node, at, last->first_block, plan.codecs.empty() ? "raw" : plan.codecs[at]};
}

std::vector<std::uint32_t> other_cuts(const Chain& chain, const Profile& profile, const Plan& plan, const Cluster& cluster,
                                      std::uint32_t kept_blocks, const std::vector<std::uint32_t>& allowed) {
  const std::optional<LastCut> planned = last_cut_of(plan);
  if (!planned || !is_plain(chain, plan) || crosses_metered_link(plan, cluster)) return {};
  for (const std::string& node : {planned->gateway, planned->server})
    if (!holds_all_copies(chain, cluster.nodes[node_index(cluster, node)])) return {};
  if (profile.blocks.size() != chain.blocks.size()) return {};
  const std::vector<double> work =
      shares_before_cuts(profile.blocks, [](const BlockProfile& block) { return block.time.count(); });
  std::vector<std::uint32_t> cuts;
  if (const auto head = std::ranges::find(plan.segments, planned->at, &PlanSegment::at); head != plan.segments.end()) {
    const auto part = [&](double share) { return std::lerp(work[head->first_block], work[planned->blocks], share); };
    cuts = smallest_cuts(chain, work, {{part(kShallowerRange.least), part(kShallowerRange.most)}}, allowed);
    std::erase_if(cuts, [&](std::uint32_t cut) { return cut < kept_blocks; });
  }
  const PlanSegment& tail = *std::ranges::find(plan.segments, planned->at + 1, &PlanSegment::at);
  for (const std::uint32_t cut :
       smallest_cuts(chain, common_shares(chain, work), {kCommonRanges.begin(), kCommonRanges.end()}, allowed))
    if (cut > tail.first_block && cut <= tail.last_block) cuts.push_back(cut);
  return cuts;
}

Plan with_last_cut(Plan plan, std::uint32_t blocks, const std::string& codec) {
  const LastCut planned = last_cut_of(plan).value();
  const auto tail = std::ranges::find(plan.segments, planned.at + 1, &PlanSegment::at);
  tail->first_block = blocks;
  if (const auto head = std::ranges::find(plan.segments, planned.at, &PlanSegment::at); head != plan.segments.end())
    head->last_block = blocks - 1;
  else
    plan.segments.insert(tail, {planned.at, planned.gateway, planned.blocks, blocks - 1});
  if (codec != planned.codec) {
    plan.codecs.resize(plan.route.size() - 1, "raw");
    plan.codecs[planned.at] = codec;
  }
  return plan;
}

}  // namespace tideline
