#include "planning/choose/ask_plan.h"

#include "planning/choose/ask_loaded_plan.h"
#include "planning/choose/choose.h"
#include "planning/choose/read_inputs.h"
#include "planning/choose/source_node.h"

namespace tideline {
namespace {

PlannedWay site_path_of(const Candidate& plan) {
  PlannedWay way{plan.name, description_of(plan), {}, plan.values, plan.ruled_out};
  for (const PlanSegment& segment : plan.plan.segments)
    way.parts.push_back({segment.node, segment.first_block, segment.last_block});
  return way;
}

Result<PlanChoice> plan_choice_of(const PlanQuery& query) {
  if (!query.question.pareto.empty())
    return Error{ErrorCode::kUnsupported, "the API returns one plan: give an objective instead of a trade-off"};
  PlanChoice choice{.planner = query.planner, .question = query.question, .keep_on_source = query.keep_on_source};
  choice.tiles = "off";  // a PlannedWay cannot express them
  choice.with_candidates = choice.with_routes = choice.with_changes = true;
  return choice;
}

Result<PlanReply> plan_reply_of(const PlanAnswer& answer) {
  if (!answer.why_not.empty()) return Error{ErrorCode::kInfeasible, describe(answer.why_not)};
  PlanReply reply{site_path_of(answer), {}, verdict_of(answer), changes_of(answer), plan_json(answer)};
  reply.best.name = answer.where;
  for (const Candidate& other : answer.candidates) reply.others.push_back(site_path_of(other));
  return reply;
}

Result<PlanAnswer> answer_of(const PlanQuery& query, const Control& control) {
  TIDELINE_TRY(PlanChoice choice, plan_choice_of(query));
  if (!query.table.empty()) {
    TIDELINE_TRY(const Table table, read_table(query.table));
    choice.over_walks =
        query.question.objective != Objective::kLatency || query.question.limits.any() || !query.keep_on_source.empty();
    return choose_plan(choice, table, control.cancel);
  }
  TIDELINE_TRY(Cluster cluster, cluster_of_query(query));
  const PlanInputArguments arguments{.model = {.model = query.model, .config = query.config}, .profiles = query.profiles};
  return choose_plan(choice, arguments, nullptr, cluster, control);
}

}  // namespace

Result<Cluster> cluster_of_query(const PlanQuery& query) {
  TIDELINE_TRY(SourcedCluster sourced, read_with_source(query.cluster, {.name = query.source}));
  return std::move(sourced.cluster);
}

Result<PlanReply> ask_plan_of_files(const PlanQuery& query, const Control& control) {
  if (query.table.empty() == query.cluster.empty()) return Error{ErrorCode::kInvalidArgument, "give either a table or a cluster"};
  if (query.cluster.empty() && !query.source.empty()) return Error{ErrorCode::kInvalidArgument, "source needs a cluster"};
  TIDELINE_TRY(const PlanAnswer answer, answer_of(query, control));
  return plan_reply_of(answer);
}

Result<PlanReply> ask_loaded_plan(const PlanQuery& query, const ModelArguments& arguments, LoadedModel& loaded, Cluster& cluster,
                                  const Control& control) {
  TIDELINE_TRY(const PlanChoice choice, plan_choice_of(query));
  TIDELINE_TRY(const PlanAnswer answer,
               choose_plan(choice, {.model = arguments, .profiles = query.profiles}, &loaded, cluster, control));
  return plan_reply_of(answer);
}

}  // namespace tideline
