// ask_plan() loads a model as a Deployment does, and finds the same profiles.
#include "planning/choose/ask_plan.h"

#include <utility>

#include "control/api/missing_profiles.h"
#include "control/api/request_model.h"
#include "models/hub/resolve.h"
#include "planning/choose/ask_loaded_plan.h"
#include "planning/choose/plan_inputs.h"

namespace tideline {

Result<PlanReply> ask_plan(const PlanQuery& query, const Control& control) {
  if (query.model.empty() && !(query.shapes.empty() && query.sample.empty()))
    return Error{ErrorCode::kInvalidArgument, "shapes and sample need a model"};
  if (query.model.empty() || query.cluster.empty() || !query.table.empty()) return ask_plan_of_files(query, control);
  PlanQuery resolved = query;
  TIDELINE_CHECK_OK(hub::resolve_in_place(resolved.model, control));
  TIDELINE_TRY(Cluster cluster, cluster_of_query(resolved));
  ModelArguments named{.model = resolved.model, .config = query.config, .shapes = query.shapes, .input = query.sample};
  named.known_chains = known_chains(cluster, query.profiles, "");
  // Profiles record the sizes that they were measured with. Standard input can be read only once.
  if (!named.known_chains.empty() && query.shapes.empty() && query.sample.empty() && query.cluster != "-")
    return ask_plan_of_files(resolved, control);
  if (!named.known_chains.empty() || has_kept_profiles(query.cluster)) named.cut_width.reset();
  TIDELINE_TRY(RequestModel model, load_request_model(std::move(named), true, control));
  if (query.profiles.empty() && model.loaded.variants.empty())
    resolved.profiles = kept_profiles({.cluster = query.cluster, .choice = {.question = query.question}}, cluster, model.loaded);
  TIDELINE_TRY(PlanReply reply, ask_loaded_plan(resolved, model.arguments, model.loaded, cluster, control));
  reply.note = std::move(model.note);
  return reply;
}

}  // namespace tideline
