#include "planning/choose/divided_cost.h"

#include <algorithm>
#include <limits>

#include "core/platform/memory_ceiling.h"

namespace tideline {
namespace {

bool has_reach(const BlockProfile& block) { return block.reach.size() == 2; }

Profile with_groups(const Profile& profile, const Profile& of_source, const std::vector<std::uint32_t>& last_blocks) {
  Profile grouped{.cuts = {profile.cuts.front()}, .segment_overhead = profile.segment_overhead};
  std::uint32_t next = 0;
  for (const std::uint32_t last : last_blocks) {
    BlockProfile group{.reach = of_source.blocks[last].reach};
    for (; next <= last; ++next) {
      const BlockProfile& block = profile.blocks[next];
      group.time += block.time;
      group.parameter_bytes += block.parameter_bytes;
      group.activation_bytes = std::max(group.activation_bytes, block.activation_bytes);
      // Only their number counts here.
      group.op_shares.resize(group.op_shares.size() + std::max<std::size_t>(block.op_shares.size(), 1));
    }
    grouped.blocks.push_back(std::move(group));
    grouped.cuts.push_back(profile.cuts[last + 1]);
  }
  return grouped;
}

CodecProfile with_groups(const CodecProfile& codec, const std::vector<std::uint32_t>& last_blocks) {
  CodecProfile grouped;
  for (std::size_t group = 0; group <= last_blocks.size(); ++group) {
    const std::uint32_t cut = group == 0 ? 0 : last_blocks[group - 1] + 1;
    grouped.bytes.push_back(codec.bytes[cut]);
    grouped.encode.push_back(codec.encode[cut]);
    grouped.decode.push_back(codec.decode[cut]);
    grouped.max_rel_error.push_back(codec.max_rel_error[cut]);
  }
  return grouped;
}

}  // namespace

// Errors of the plan or its estimate leave a node out.
std::vector<DividedCost::Worker> reachable_workers(const CostInput& cost, const std::vector<std::string>& names) {
  constexpr Bytes kProbe = 1'000'000;
  const Profile probe{.blocks = {{.name = "tile"}}, .cuts = {{.bytes = kProbe}, {.bytes = kProbe}}};
  const CostInput of_probe{.cluster = cost.cluster,
                           .profiles = std::vector<const Profile*>(cost.profiles.size(), &probe),
                           .hop_overhead = cost.hop_overhead};
  std::vector<DividedCost::Worker> workers;
  for (std::size_t node = 0; node < cost.cluster->nodes.size(); ++node) {
    if (!names.empty() && std::ranges::count(names, cost.cluster->nodes[node].name) == 0) continue;
    const Plan there{.planner = "tiles",
                     .model_sha256 = probe.model_sha256,
                     .chain_sha256 = probe.chain_sha256,
                     .segments = {{.node = cost.cluster->nodes[node].name, .first_block = 0, .last_block = 0}}};
    const auto plan = complete_plan(there, *cost.cluster);
    const auto estimated = plan ? estimate(of_probe, *plan) : Result<Estimate>(plan.error());
    if (!estimated) continue;
    DividedCost::Worker worker{.node = node, .ways = {}};
    for (const HopEstimate& hop : estimated->hops) {
      worker.ways.push_back({hop.link, false, hop.forward.count() / kProbe});
      worker.ways.push_back({hop.link, true, hop.back.count() / kProbe});
      worker.fixed_ms += (hop.rtt + hop.overhead).count();
    }
    workers.push_back(std::move(worker));
  }
  return workers;
}

DividedCost::DividedCost(const CostInput& cost, const TileConstraints& constraints)
    : cost_(cost), source_(static_cast<std::size_t>(cost.cluster->source)) {
  if (std::ranges::none_of(cost.profiles[source_]->blocks, has_reach)) return;
  group_blocks(constraints.codec);
  const Profile& here = of_source();
  for (std::uint32_t last = first_; last < here.blocks.size() && has_reach(here.blocks[last]); ++last) {
    const bool is_furthest = last + 1 == here.blocks.size() || !has_reach(here.blocks[last + 1]);
    // Where less crosses than before: behind a pool, and at the end.
    const bool is_wanted = constraints.last_block ? last_blocks_[last] == *constraints.last_block
                                                  : is_furthest || here.cuts[last + 1].bytes < here.cuts[last].bytes;
    const double error = here.codecs.empty() ? 0 : here.codecs[0].max_rel_error[first_] + here.codecs[0].max_rel_error[last + 1];
    if (is_wanted && error <= constraints.tolerance.value_or(error) && can_hold(source_, 0, last)) ends_.push_back(last);
  }
  workers_ = reachable_workers(cost, constraints.nodes);
}

// Between the first and the last block with a reach, a block without one belongs to the group of the next.
void DividedCost::group_blocks(const std::string& codec) {
  const Profile& here = *cost_.profiles[source_];
  first_ = static_cast<std::uint32_t>(std::ranges::find_if(here.blocks, has_reach) - here.blocks.begin());
  const auto end = here.blocks.rend() - std::find_if(here.blocks.rbegin(), here.blocks.rend(), has_reach);
  for (std::uint32_t block = 0; block < here.blocks.size(); ++block)
    if (block < first_ || block >= end || has_reach(here.blocks[block])) last_blocks_.push_back(block);
  for (const Profile* of_node : cost_.profiles)
    if (!grouped_.contains(of_node)) grouped_.emplace(of_node, with_groups(*of_node, here, last_blocks_));
  for (auto& [whole, grouped] : grouped_)
    if (const CodecProfile* measured = codec_profile(*whole, codec)) grouped.codecs = {with_groups(*measured, last_blocks_)};
}

double DividedCost::coded_bytes(std::uint32_t cut, double bytes) const {
  const Profile& here = of_source();
  return here.codecs.empty() ? bytes
                             : bytes * static_cast<double>(here.codecs[0].bytes[cut]) / static_cast<double>(here.cuts[cut].bytes);
}

Millis DividedCost::coding_time(std::size_t from, std::size_t to, std::uint32_t cut, double bytes) const {
  if (from == to || profile(from).codecs.empty() || profile(to).codecs.empty()) return Millis(0);
  const Millis whole = slowdown(from) * profile(from).codecs[0].encode[cut] + slowdown(to) * profile(to).codecs[0].decode[cut];
  return whole * bytes / static_cast<double>(of_source().cuts[cut].bytes);
}

Millis DividedCost::coding_time(std::size_t node, std::uint32_t last, const TileShape& shape) const {
  return coding_time(source_, node, first_, shape.sent_bytes) + coding_time(node, source_, last + 1, shape.back_bytes);
}

Millis DividedCost::time_before() const {
  return first_ > 0 ? slowdown(source_) * segment_time(of_source(), 0, first_ - 1) : Millis(0);
}

Millis DividedCost::time_behind(std::uint32_t last) const {
  const auto blocks = static_cast<std::uint32_t>(last_blocks_.size());
  return last + 1 < blocks ? slowdown(source_) * segment_time(of_source(), last + 1, blocks - 1) : Millis(0);
}

Bytes DividedCost::bytes_behind(std::uint32_t last) const {
  const auto blocks = static_cast<std::uint32_t>(last_blocks_.size());
  return last + 1 < blocks ? segment_memory_bytes(of_source(), last + 1, blocks - 1) : 0;
}

bool DividedCost::can_hold(std::size_t node, Bytes bytes, std::uint32_t last) const {
  if (node == source_) bytes += bytes_behind(last) + (first_ > 0 ? segment_memory_bytes(of_source(), 0, first_ - 1) : 0);
  return bytes <= usable_memory(cost_.cluster->nodes[node].memory_bytes.value_or(std::numeric_limits<Bytes>::max()));
}

Bill empty_bill(const Cluster& cluster) {
  Bill bill;
  for (const Node& node : cluster.nodes) bill.nodes.push_back({.power = node.power});
  bill.links.resize(cluster.links.size());
  return bill;
}

void add_transfers(const Cluster& cluster, const DividedCost::Load& load, Bill& bill) {
  for (const DividedCost::Way& way : load.worker->ways) {
    const Link& link = cluster.links[way.link];
    const double bytes = way.is_back ? load.back_bytes : load.sent_bytes;
    bill.cross({.link = way.link,
                .from = static_cast<std::size_t>(way.is_back ? link.to : link.from),
                .to = static_cast<std::size_t>(way.is_back ? link.from : link.to),
                .is_back = way.is_back,
                .is_metered = link.metered,
                .bytes = bytes,
                .ms = bytes * way.ms_per_byte});
  }
}

TileOffer DividedCost::offer(std::uint32_t last, Millis divided, Bytes bytes_each, const Loads& loads) const {
  const Cluster& cluster = *cost_.cluster;
  TileOffer made{.last_block = last_blocks_[last],
                 .bytes_each = bytes_each,
                 .bytes_behind = bytes_behind(last),
                 .latency = divided + time_alone(last),
                 .in_tiles = divided};
  Estimate& predicted = made.estimate;
  Bill& bill = predicted.bill = empty_bill(cluster);
  const auto add_stage = [&](std::size_t node, std::uint32_t first, std::uint32_t end, Millis time, Bytes bytes,
                             std::uint32_t at) {
    predicted.stages.push_back({cluster.nodes[node].name, first < end, first, std::max(end, 1U) - 1, time, bytes, at});
    bill.compute(node, time.count());
  };
  add_stage(source_, 0, first_, time_before(), first_ > 0 ? segment_memory_bytes(of_source(), 0, first_ - 1) : 0,
            kStageBeforeTiles);
  double busiest_ms = 0;
  for (const auto& [node, load] : loads) {
    made.nodes.push_back(cluster.nodes[node].name);
    add_stage(node, first_, made.last_block + 1, Millis(load.compute_ms), bytes_each, divided_stage(node));
    add_transfers(cluster, load, bill);
    busiest_ms = std::max(busiest_ms, load.compute_ms);
  }
  if (made.last_block < last_blocks_.back())
    add_stage(source_, made.last_block + 1, last_blocks_.back() + 1, time_behind(last), made.bytes_behind, kStageBehindTiles);
  predicted.compute = time_alone(last) + Millis(busiest_ms);
  complete_estimate(cost_, made);
  return made;
}

void complete_estimate(const CostInput& cost, TileOffer& offer) {
  const Cluster& cluster = *cost.cluster;
  Estimate& predicted = offer.estimate;
  Bill& bill = predicted.bill;
  predicted.hops.clear();
  for (std::uint32_t i = 0; i < cluster.links.size(); ++i) {
    const Link& link = cluster.links[i];
    const Bill::LinkShare& carried = bill.links[i];
    if (carried.crossings == 0) continue;
    predicted.hops.push_back({.from = cluster.nodes[static_cast<std::size_t>(link.from)].name,
                              .to = cluster.nodes[static_cast<std::size_t>(link.to)].name,
                              .bytes = static_cast<Bytes>(carried.bytes[0]),
                              .result_bytes = static_cast<Bytes>(carried.bytes[1]),
                              .rtt = link.rtt,
                              .forward = Millis(carried.ms[0]),
                              .back = Millis(carried.ms[1]),
                              .link = i});
  }
  predicted.latency = offer.latency;
  predicted.compute = std::min(offer.latency, predicted.compute);
  predicted.transfer = predicted.latency - predicted.compute;
  predicted.accuracy = cost.profiles[static_cast<std::size_t>(cluster.source)]->accuracy;
  bill.compute_ms = predicted.compute.count();
  bill.transfer_ms = predicted.transfer.count();
}

}  // namespace tideline
