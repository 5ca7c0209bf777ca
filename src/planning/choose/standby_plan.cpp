#include "planning/choose/standby_plan.h"

#include <utility>

#include "planning/choose/layer_text.h"
#include "planning/plan/program.h"

namespace tideline {

std::optional<Plan> source_standby(const PlanAnswer& chosen, const LoadedModel& loaded, const Cluster& cluster) {
  const Node& source = cluster.nodes[static_cast<std::size_t>(cluster.source)];
  Plan plan = chosen.plan;
  plan.route = {source.name};
  plan.codecs.clear();
  plan.segments = {{.node = source.name, .last_block = chosen.plan.segments.back().last_block}};
  if (plan.segments == chosen.plan.segments) return std::nullopt;
  Bytes weights = 0;
  for (const BlockProfile& block : outline_of(loaded, plan).blocks) weights += block.parameter_bytes;
  if (source.memory_bytes && weights > *source.memory_bytes) return std::nullopt;
  Result<Plan> standby = deliver_to(std::move(plan), cluster, chosen.plan.result_to);
  if (!standby) return std::nullopt;
  if (chosen.is_predicted)
    if (const auto cost = estimate(chosen.inputs.cost(chosen.cluster), *standby); cost && !cost->infeasible.empty())
      return std::nullopt;
  return std::move(*standby);
}

}  // namespace tideline
