#include "planning/fleet/demand.h"

#include <algorithm>
#include <utility>

#include "planning/cost/cost.h"
#include "planning/fleet/site.h"
#include "planning/fleet/sums.h"

namespace tideline::fleet {
namespace {

// Whether requests with `a` are never longer at any place, nor in all, than with `b`.
bool beats(const StreamDemand& a, const StreamDemand& b) {
  if (a.alone_s > b.alone_s) return false;
  auto other = b.visits.begin();
  for (const Visit& visit : a.visits) {
    while (other != b.visits.end() && other->place < visit.place) ++other;
    if (other == b.visits.end() || other->place != visit.place || other->busy_s < visit.busy_s) return false;
  }
  return true;
}

bool beats(const Cut& a, const Cut& b) {
  for (std::size_t i = 0; i < a.streams.size(); ++i)
    if (!beats(a.streams[i], b.streams[i])) return false;
  return true;
}

}  // namespace

Demands::Demands(const Fleet& fleet, const FleetProfiles& profiles)
    : fleet_(fleet), profiles_(profiles), ways_(site_paths_of(fleet.cluster)) {
  std::map<std::tuple<std::size_t, std::vector<std::pair<std::size_t, double>>, double, double, std::uint32_t, std::string,
                      double, double, bool>,
           std::uint32_t>
      kinds;
  if (has_tiled_tasks(fleet)) reserved_.emplace(fleet, profiles);
  for (const FleetTask& task : fleet.tasks) {
    std::vector<std::pair<std::size_t, double>> sources;
    for (const FleetSource& source : task.sources) sources.emplace_back(source.node, source.share);
    const bool has_no_cuts = task.tiled || task.forced_tiling || (reserved_ && reserved_->conflict(task, std::nullopt));
    const auto [entry, is_new] =
        kinds.try_emplace(std::tuple(task.model, std::move(sources), task.rate_hz, task.time_left().count(), task.keep_on_source,
                                     task.codec, task.tolerance, video_bytes(task), has_no_cuts),
                          static_cast<std::uint32_t>(cuts_.size()));
    kind_of_.push_back(entry->second);
    if (!is_new) continue;
    std::vector<Cut> in_time;
    const std::size_t gateway = ways_[task.sources.front().node]->gateway;
    const auto blocks = static_cast<std::uint32_t>(profiles.of[task.model][gateway]->blocks.size());
    for (std::uint32_t k = task.keep_on_source; k <= blocks; ++k) {
      std::optional<Cut> each = cut(task, k);
      if (each && std::all_of(each->streams.begin(), each->streams.end(), [&](const StreamDemand& stream) {
            return kMsPerS * stream.alone_s <= task.time_left().count() * (1 + kRounding);
          }))
        in_time.push_back(std::move(*each));
    }
    std::vector<Cut>& kept = cuts_.emplace_back();
    for (std::size_t a = 0; a < in_time.size(); ++a) {
      bool is_beaten = false;
      for (std::size_t b = 0; b < in_time.size() && !is_beaten; ++b)
        // Of equals the first stays.
        is_beaten = b != a && beats(in_time[b], in_time[a]) && (b < a || !beats(in_time[a], in_time[b]));
      if (!is_beaten) kept.push_back(in_time[a]);
    }
  }
}

std::optional<std::uint32_t> Demands::with_blocks(std::size_t task, std::uint32_t blocks) {
  std::vector<Cut>& cuts = cuts_[kind_of_[task]];
  for (std::uint32_t c = 0; c < cuts.size(); ++c)
    if (cuts[c].blocks == blocks) return c;
  std::optional<Cut> added = cut(fleet_.tasks[task], blocks);
  if (!added) return std::nullopt;
  cuts.push_back(std::move(*added));
  return static_cast<std::uint32_t>(cuts.size() - 1);
}

std::optional<Cut> Demands::cut(const FleetTask& task, std::uint32_t blocks) {
  if (task.tiled || task.forced_tiling || (reserved_ && reserved_->conflict(task, blocks))) return std::nullopt;
  Cut result{.blocks = blocks, .streams = {}};
  for (const FleetSource& source : task.sources) {
    const std::optional<StreamDemand>& known = stream(task, source, blocks);
    if (!known) return std::nullopt;
    StreamDemand& own = result.streams.emplace_back(*known);
    const SitePath& way = *ways_[source.node];
    // A gateway and its uplink have room for the task's full rate: a share may grow at the cost of another's.
    for (Visit& visit : own.visits) {
      const bool is_gateways = visit.place == way.gateway || (!is_engine(visit.place) && link_of(visit.place) == way.uplink);
      visit.rate_hz = task.rate_hz * (is_gateways ? 1 : source.share);
    }
  }
  return result;
}

const std::optional<StreamDemand>& Demands::stream(const FleetTask& task, const FleetSource& source, std::uint32_t blocks) {
  const auto [entry, is_new] =
      known_.try_emplace({task.model, source.node, blocks, task.codec, task.tolerance, video_bytes(task)});
  if (!is_new) return entry->second;
  const auto estimated = estimate_alone(fleet_, profiles_, task, source, blocks);
  if (!estimated) return entry->second;
  StreamDemand demand{.alone_s = estimated->latency.count() / kMsPerS, .visits = {}};
  const auto add = [&](std::uint32_t place, double busy_s) {
    if (busy_s > 0) demand.visits.push_back({.place = place, .busy_s = busy_s});
  };
  const SitePath& way = *ways_[source.node];
  for (const StageEstimate& stage : estimated->stages)
    if (stage.has_segment)
      add(static_cast<std::uint32_t>(stage.node == fleet_.cluster.nodes[way.gateway].name ? way.gateway : way.cloud),
          stage.compute.count() / kMsPerS);
  for (const HopEstimate& hop : estimated->hops) {
    const Link& link = fleet_.cluster.links[hop.link];
    add(up(hop.link), static_cast<double>(hop.bytes) / link.bytes_per_s);
    add(back(hop.link), static_cast<double>(hop.result_bytes) / link.back_bytes_per_s);
  }
  std::sort(demand.visits.begin(), demand.visits.end(), [](const Visit& a, const Visit& b) { return a.place < b.place; });
  entry->second = std::move(demand);
  return entry->second;
}

}  // namespace tideline::fleet
