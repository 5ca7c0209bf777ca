// The prediction of strips: nodes share each block by their speed, and every border exchange waits for the furthest of them.
#include <algorithm>

#include "core/base/limits.h"
#include "planning/choose/divided_cost.h"

namespace tideline {
namespace {

// Of the divided blocks, on one node.
struct StripNeeds {
  std::size_t steps = 0;
  double border_bytes = 0;  // that a node receives, and as much that it sends
  Bytes parameter_bytes = 0;
  Bytes activation_bytes = 0;  // of the whole image
};

StripNeeds strip_needs(const Profile& profile, std::uint32_t first, std::uint32_t last) {
  const std::vector<BlockReach>& image = profile.blocks[first].reach;
  const std::size_t side = image[1].read > image[0].read ? 1 : 0;
  StripNeeds needs;
  for (std::uint32_t block = first; block <= last; ++block) {
    const BlockProfile& group = profile.blocks[block];
    const BlockReach& reach = group.reach[side];
    const auto halo = static_cast<std::size_t>(std::max<std::int64_t>(reach.extent - reach.stride, 0));
    // A group of several ops is taken for 3 x 3 convolutions.
    needs.steps += std::min(group.op_shares.size(), (halo + 1) / 2);
    needs.border_bytes += static_cast<double>(halo * profile.cuts[block].bytes) / static_cast<double>(reach.read);
    needs.parameter_bytes += group.parameter_bytes;
    needs.activation_bytes = std::max(needs.activation_bytes, group.activation_bytes);
  }
  needs.steps = std::max<std::size_t>(needs.steps, 1);
  return needs;
}

std::optional<TileOffer> strips_up_to(const DividedCost& cost, std::uint32_t last) {
  constexpr double kShortestMs = 1e-9;
  const Profile& here = cost.of_source();
  const StripNeeds needs = strip_needs(here, cost.first(), last);
  // The source also holds the blocks before and behind the strips.
  if (needs.steps + 2 > limits::kNodeStagesPerCallerMax || cost.workers().empty()) return std::nullopt;
  const Bytes each = needs.parameter_bytes + needs.activation_bytes / cost.workers().size();
  DividedCost::Loads loads;
  double speed = 0;
  double step_ms = 0;
  for (const DividedCost::Worker& worker : cost.workers()) {
    if (!cost.can_hold(worker.node, each, last)) continue;
    const Profile& profile = cost.profile(worker.node);
    const double slowdown = cost.slowdown(worker.node);
    const double whole_ms = std::max(kShortestMs, slowdown * segment_time(profile, cost.first(), last).count());
    loads[worker.node] = {.worker = &worker, .compute_ms = whole_ms};
    speed += 1 / whole_ms;
    step_ms = std::max(step_ms, worker.fixed_ms + slowdown * profile.segment_overhead.count());
  }
  if (loads.empty()) return std::nullopt;
  std::map<DividedCost::Way, double> link_ms;
  for (auto& [node, load] : loads) {
    const double share = 1 / (load.compute_ms * speed);
    load.compute_ms *= share;
    load.sent_bytes = share * static_cast<double>(here.cuts[cost.first()].bytes) + needs.border_bytes;
    load.back_bytes = share * static_cast<double>(here.cuts[last + 1].bytes) + needs.border_bytes;
    for (const DividedCost::Way& way : load.worker->ways)
      link_ms[way] += way.ms_per_byte * (way.is_back ? load.back_bytes : load.sent_bytes);
  }
  double transfer_ms = 0;
  for (const auto& [node, load] : loads) {
    double ms = 0;
    for (const DividedCost::Way& way : load.worker->ways) ms += link_ms[way];
    transfer_ms = std::max(transfer_ms, ms);
  }
  TileOffer offer = cost.offer(last, Millis(1 / speed + static_cast<double>(needs.steps) * step_ms + transfer_ms), each, loads);
  offer.is_strips = true;
  return offer;
}

}  // namespace

std::optional<TileOffer> offer_strips(const DividedCost& cost) {
  std::optional<TileOffer> best;
  for (const std::uint32_t last : cost.ends())
    if (auto offer = strips_up_to(cost, last); offer && (!best || offer->latency < best->latency)) best = std::move(offer);
  return best;
}

}  // namespace tideline
