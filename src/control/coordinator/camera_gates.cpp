#include "control/coordinator/camera_gates.h"

#include <algorithm>
#include <utility>

#include "net/client/stage_cache.h"
#include "planning/choose/gated_exits.h"
#include "planning/choose/node_caches.h"
#include "runtime/gating/source_rules.h"
#include "runtime/multiview/group_part.h"

namespace tideline::fleet {

CameraGates::CameraGates(const LoadedModel& loaded, std::vector<std::size_t> positions)
    : exits_(gated_exits(loaded)), positions_(std::move(positions)), tally_(loaded, exits_, positions_) {}

Result<std::unique_ptr<CameraGates>> CameraGates::make(const LoadedModel& loaded, bool takes_crops) {
  std::vector<std::size_t> positions;
  for (const std::size_t position : source_gate_positions(loaded))
    if (!takes_crops || !std::holds_alternative<MotionGate>(loaded.gates[position])) positions.push_back(position);
  std::ranges::stable_partition(positions, [&](std::size_t at) { return !std::holds_alternative<ModelGate>(loaded.gates[at]); });
  std::unique_ptr<CameraGates> gates(new CameraGates(loaded, std::move(positions)));
  TIDELINE_TRY(gates->caches_, gated_caches(loaded));
  for (const std::size_t position : gates->positions_) {
    const GateSection& gate = loaded.gates[position];
    if (std::holds_alternative<SilenceGate>(gate)) continue;  // it is in the task's program
    if (const auto* model = std::get_if<ModelGate>(&gate)) {
      TIDELINE_TRY(FilterModel filter, FilterModel::load(loaded, *model));
      gates->filters_.push_back(std::move(filter));
      continue;
    }
    wire::PictureGate& told = gates->of_pictures_.emplace_back();
    if (const auto* motion = std::get_if<MotionGate>(&gate)) {
      told = {.least = motion->least, .cells = motion->cells, .threshold = motion->threshold, .max_age_ms = motion->max_age_ms};
    } else {
      const auto& cache = std::get<CacheGate>(gate);
      told.cache = stage_cache_of({.distance = cache.distance,
                                   .size = cache.size,
                                   .check = cache.check,
                                   .eviction = cache.eviction,
                                   .max_age_ms = cache.max_age_ms,
                                   .same = same_rule(loaded.result_parts)},
                                  loaded.chain, loaded.chain.cuts.back(), gates->exits_);
    }
  }
  return gates;
}

Result<std::vector<HostedFilter>> CameraGates::push_filters(ClusterClient& client, const std::string& node,
                                                            const CancelToken& cancel) const {
  std::vector<HostedFilter> hosted;
  for (const FilterModel& filter : filters_) {
    const LoadedModel& small = filter.model();
    TIDELINE_TRY(const PlanParts plan, client.push(small.model, small.chain, whole_on(small.chain, node), cancel));
    const std::size_t own = positions_[of_pictures_.size() + hosted.size()];
    const auto before = std::ranges::count_if(positions_, [&](std::size_t other) { return other < own; });
    hosted.push_back({.rule = filter.rule(), .position = static_cast<std::uint32_t>(before)});
    const wire::StartStream told{
        .task = "filter", .camera = "filter", .parts = plan.parts, .roots = plan.roots, .outputs = plan.outputs};
    TIDELINE_CHECK_OK(wire::encode(told, hosted.back().plan));
  }
  return hosted;
}

Status CameraGates::follow(const Plan& plan, const Cluster& cluster, bool with_filters) {
  ActiveGates active{.exits = exits_, .caches = caches_};
  active.at_source.assign(positions_.begin(), positions_.end() - (with_filters ? 0 : std::ssize(filters_)));
  std::ranges::sort(active.at_source);
  return tally_.follow(plan, cluster, active);
}

void CameraGates::add(const wire::StreamAnswer& told, InferResponse& made) {
  made.ending = told.ending;
  made.caches = told.caches;
  made.at_source = gate_outcome(told.gates);
  if (made.at_source && made.at_source->rule >= HostedFilter::kFirstNumber)
    made.at_source->rule -= HostedFilter::kFirstNumber - of_pictures_.size();
  tally_.number_stages(made);
  tally_.add(made);
}

}  // namespace tideline::fleet
