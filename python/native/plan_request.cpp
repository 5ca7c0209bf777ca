#include "plan_request.h"

#include <utility>

#include "control/api/request_model.h"
#include "models/hub/resolve.h"
#include "planning/choose/choose.h"
#include "planning/choose/read_inputs.h"

namespace tideline::python {
namespace {

PlannedWay way_of(const Candidate& candidate) {
  PlannedWay way{candidate.name, description_of(candidate), {}, candidate.values, candidate.ruled_out};
  for (const PlanSegment& segment : candidate.plan.segments)
    way.parts.push_back({segment.node, segment.first_block, segment.last_block});
  return way;
}

Result<PlanResult> plan_as_queried(const PlanQuery& query, const Control& control) {
  TIDELINE_TRY(PlanReply reply, ask_plan(query, control));
  return PlanResult{std::move(reply)};
}

}  // namespace

Result<PlanResult> plan_request(PlanRequest request, const Control& control) {
  PlanQuery& query = request.query;
  if (query.model.empty() || query.cluster.empty()) return plan_as_queried(query, control);
  TIDELINE_CHECK_OK(hub::resolve_in_place(query.model, control));
  TIDELINE_TRY(Cluster cluster, read_cluster(query.cluster));
  ModelArguments named{.model = query.model, .config = query.config, .shapes = request.shapes, .input = request.sample};
  named.known_chains = known_chains(cluster, query.profiles, "");
  if (!named.known_chains.empty()) {
    // Profiles record the sizes that they were measured with.
    if (request.shapes.empty() && request.sample.empty()) return plan_as_queried(query, control);
    named.cut_width.reset();
  }
  TIDELINE_TRY(RequestModel model, load_request_model(std::move(named), true, control));
  PlanChoice choice{.planner = query.planner, .question = query.question};
  choice.tiles = "off";  // a PlannedWay cannot express them
  choice.with_candidates = choice.with_routes = choice.with_changes = true;
  TIDELINE_TRY(const PlanAnswer answer,
               choose_plan(choice, {.model = model.arguments, .profiles = query.profiles}, &model.loaded, cluster, control));
  if (!answer.why_not.empty()) return Error{ErrorCode::kInfeasible, describe(answer.why_not)};
  PlanReply reply{way_of(answer), {}, verdict_of(answer), changes_of(answer), plan_json(answer)};
  reply.best.name = answer.where;
  for (const Candidate& other : answer.candidates) reply.others.push_back(way_of(other));
  return PlanResult{std::move(reply), std::move(model.note)};
}

}  // namespace tideline::python
