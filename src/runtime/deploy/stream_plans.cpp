#include "runtime/deploy/stream_plans.h"

#include <utility>

#include "runtime/deploy/kept_request.h"
#include "runtime/deploy/stream_routes.h"
#include "runtime/executors/divided_executor.h"

namespace tideline::streams {
namespace {

// Such a request has no time for the link. So many frames may be in flight until results have measured it.
constexpr double kImpliedWindow = 8;

dispatch::RouteTerms implied_terms(const std::vector<wire::StartStream::Part>& parts, Millis latency, const std::string& node,
                                   int workers) {
  const std::vector<wire::Forward::Hop>& way = parts.back().way;
  if (way.empty()) return {.latency = latency, .engine = node, .workers = workers, .engine_time = latency};
  return {.latency = latency,
          .link = dispatch::link_lane(way.size() > 1 ? way[way.size() - 2].node : node, way.back().node),
          .link_time = latency / kImpliedWindow};
}

}  // namespace

std::optional<HostedDispatch> implied_dispatch(const wire::StartStream& request, const std::string& node, int workers) {
  if (request.fallback_parts.empty()) return std::nullopt;
  // Without `hedging`, only a failure moves a request off the first plan.
  HostedDispatch terms{.interval_us = request.interval_us, .contract = {.may_duplicate = false}};
  if (const auto& hedging = request.hedging) {
    terms.contract = {.priority = dispatch::priority_of(hedging->spare_rank),
                      .guaranteed_hz = 1e6 / static_cast<double>(request.interval_us),
                      .deadline = Millis(hedging->deadline_ms),
                      .may_duplicate = hedging->duplicates};
    terms.first = implied_terms(request.parts, Millis(hedging->first_ms), node, workers);
    terms.fallback = implied_terms(request.fallback_parts, Millis(hedging->fallback_ms), node, workers);
    terms.fallback.is_last_resort = request.fallback_variant != request.variant;
  }
  terms.fallback.share = 0;
  return terms;
}

std::shared_ptr<Executor> StreamPlans::executor() const {
  if (tiles) return kept_by_requests(tiles);
  if (two_party) return kept_by_requests(two_party);
  if (routes) return kept_by_requests(routes);
  return first ? first->executor() : nullptr;
}

bool StreamPlans::lacks_segment() const { return (routes && routes->lacks_segment()) || (tiles && tiles->lacks_segment()); }

bool StreamPlans::is_on_fallback() const { return routes && routes->is_on_fallback(); }

bool StreamPlans::lacks_fallback() const { return routes && routes->lacks_fallback(); }

Result<StreamPlans> StreamPlans::successors(const wire::StartStream& request, const Caller& caller,
                                            const std::optional<HostedDispatch>& terms, Start start,
                                            const CancelToken& stop) const {
  const bool has_fallback = !request.fallback_parts.empty();
  TIDELINE_TRY(Cluster cluster, cluster_of(caller.node, caller.address, request.parts));
  TIDELINE_TRY(Cluster remaining, cluster_of(caller.node, caller.address, request.fallback_parts));
  PlanParts parts{.parts = request.parts,
                  .roots = request.roots,
                  .outputs = request.outputs,
                  .endings = request.endings,
                  .variant = request.variant};
  StreamPlans plans{.first = tiles ? nullptr : first};
  Status installed;
  if (plans.first && plans.first->has_session_for(cluster, caller.owner)) {
    installed = plans.first->replace(parts, stop);
  } else {
    plans.first = std::make_shared<StreamPlan>(caller.transport, std::move(cluster), parts, caller.owner, caller.account);
    installed = plans.first->install(stop);
  }
  if (!installed && (start == Start::kFirstPlan || !has_fallback)) return installed.error();
  if (!terms) return plans;
  std::shared_ptr<StreamPlan> fallback = routes ? routes->fallback() : nullptr;
  // A frame that waited in replaced routes would starve behind those of the new ones, and hold up their results.
  const bool keeps_routes = routes && (routes->takes_fallback() || !has_fallback);
  plans.routes = keeps_routes ? routes : std::make_shared<StreamRoutes>(caller.transport, request.task, has_fallback);
  parts.parts = request.fallback_parts;
  parts.roots = request.fallback_roots;
  parts.variant = request.fallback_variant;
  if (!has_fallback)
    fallback.reset();
  else if (!keeps_routes || !fallback || !fallback->has_session_for(remaining, caller.owner) || !fallback->runs(parts))
    fallback =
        std::make_shared<StreamPlan>(caller.transport, std::move(remaining), std::move(parts), caller.owner, caller.account);
  TIDELINE_CHECK_OK(plans.routes->follow(*terms, plans.first, fallback, stop));
  return plans;
}

}  // namespace tideline::streams
