#include "runtime/adapt/route_cuts.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string>

#include "planning/cost/workers.h"

namespace tideline::adapt {

dispatch::CutTerms cut_terms(const Plan& plan, const Estimate& predicted) {
  const LastCut cut = last_cut_of(plan).value();
  dispatch::CutTerms terms{.blocks = cut.blocks, .codec = cut.codec, .latency = predicted.latency};
  for (const StageEstimate& stage : predicted.stages) {
    if (stage.node == cut.gateway) terms.gateway_time += stage.compute;
    if (stage.node == cut.server) terms.server_time += stage.compute;
  }
  terms.bytes = predicted.hops.back().bytes;
  terms.link_time = predicted.hops.back().forward;
  return terms;
}

dispatch::RouteCuts route_cuts(const Chain& chain, const Plan& plan, const PlanRequest& request, double rate_per_s,
                               bool keeps_codec) {
  const Question& question = request.question;
  const Cluster& cluster = *request.cost.cluster;
  const std::optional<LastCut> last = last_cut_of(plan);
  const Result<Estimate> planned = estimate(request.cost, plan);
  if (!last || !planned || question.objective != Objective::kLatency) return {};
  const std::size_t gateway = node_index(cluster, last->gateway);
  dispatch::RouteCuts cuts{.gateway = last->gateway,
                           .server = last->server,
                           .workers = workers_of(cluster.nodes[gateway], *request.cost.profiles[gateway]),
                           .planned = cut_terms(plan, *planned)};
  const auto is_allowed = [&](const Estimate& other) {
    return other.infeasible.empty() && keeps_limits(question, values_of(other)) &&
           other.lost_accuracy <= planned->lost_accuracy &&
           other.output_error <= question.tolerance.value_or(planned->output_error);
  };
  const Profile& profile = *request.cost.profiles[node_index(cluster, last->server)];
  for (const std::uint32_t blocks : other_cuts(chain, profile, plan, cluster, question.keep_on_source.value_or(0))) {
    std::optional<dispatch::CutTerms> best;
    for (const std::string& codec : std::set<std::string>{last->codec, keeps_codec ? last->codec : "raw"}) {
      const Plan moved = with_last_cut(plan, blocks, codec);
      const Result<Estimate> predicted = estimate(request.cost, moved);
      if (predicted && is_allowed(*predicted) && (!best || predicted->latency < best->latency))
        best = cut_terms(moved, *predicted);
    }
    if (best && rate_per_s * best->link_time <= std::chrono::seconds(1)) cuts.others.push_back(*best);
  }
  return cuts;
}

}  // namespace tideline::adapt
