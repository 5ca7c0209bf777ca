#include "plan_request.h"

#include <utility>

#include "control/api/missing_profiles.h"
#include "control/api/request_model.h"
#include "models/hub/resolve.h"
#include "planning/choose/ask_loaded_plan.h"
#include "planning/choose/plan_inputs.h"
#include "planning/choose/read_inputs.h"

namespace tideline::python {
namespace {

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
  if (has_kept_profiles(query.cluster)) named.cut_width.reset();
  TIDELINE_TRY(RequestModel model, load_request_model(std::move(named), true, control));
  if (query.profiles.empty() && model.loaded.variants.empty())
    query.profiles = kept_profiles({.cluster = query.cluster, .choice = {.question = query.question}}, cluster, model.loaded);
  TIDELINE_TRY(PlanReply reply, ask_loaded_plan(query, model.arguments, model.loaded, cluster, control));
  return PlanResult{std::move(reply), std::move(model.note)};
}

}  // namespace tideline::python
