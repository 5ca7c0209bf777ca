#include "planning/choose/plan_speeds.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "planning/cost/node_speeds.h"
#include "planning/profile/core_speeds.h"

namespace tideline {

void use_core_speeds(const PlanChoice& choice, const Cluster& cluster, PlanInputs& inputs) {
  // Power is measured on one core.
  if (choice.question.asks_for(Objective::kEnergy)) return;
  const auto note = [&](std::string text) {
    if (std::ranges::count(inputs.notes, text) == 0) inputs.notes.push_back(std::move(text));
  };
  for (std::size_t i = 0; i < cluster.nodes.size(); ++i) {
    const Node& node = cluster.nodes[i];
    const Profile& measured = *inputs.by_node[i];
    if (!measured.speeds) continue;
    Profile own = with_speeds_of(node, measured, true);
    if (!own.speeds) continue;
    const bool runs_overlap = choice.rate_per_s > 0
                                  ? choice.rate_per_s * node.slowdown * own.speeds->busy * own.whole > std::chrono::seconds(1)
                                  : choice.overlaps_runs;
    if (runs_overlap || choice.question.asks_for(Objective::kPeriod)) {
      own = under_full_load(std::move(own));
    } else {
      if (const int cores = own.speeds->cores; measured.speeds->is_provisional && cores > 1)
        note("other work held cores while the model was profiled, so a lone request may be quicker than predicted");
      else if (cores > measured.speeds->cores)
        note(fmt::format("the times on {} cores are extrapolated from a measurement on {}", cores, measured.speeds->cores));
      own = for_lone_request(std::move(own));
    }
    own.whole = measured.whole;
    inputs.by_node[i] = inputs.profiles.emplace_back(std::make_unique<Profile>(std::move(own))).get();
  }
}

}  // namespace tideline
