#include "planning/choose/saved_plan.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "core/platform/source.h"
#include "models/load/raw_inputs.h"
#include "models/load/variants.h"
#include "models/model/graph_hash.h"

namespace tideline {
namespace {

Error plan_misfit(std::string_view why) {
  return {ErrorCode::kInvalidArgument, fmt::format("the plan does not fit: {}; plan again", why)};
}

// The chain whose blocks the plan numbers. `loaded` is of the plan's variant.
Result<Chain> numbered_chain(const Plan& plan, const LoadedModel& loaded) {
  TIDELINE_TRY(const Chain* chain, chain_to(loaded, plan.exit.value_or("")));
  if (plan.inner_cuts.empty() || !chain->inner_cuts.empty() || chain->exit) return *chain;
  return with_cuts(loaded.model.graph(), *chain, plan.inner_cuts);
}

// The nodes of the first and the last segment also run the steps of model.yaml.
void extend_over_steps(const Chain& chain, Plan& plan) {
  for (PlanSegment& segment : plan.segments) {
    segment.first_block += chain.input_cut();
    segment.last_block += chain.input_cut();
  }
  plan.segments.front().first_block = 0;
  plan.segments.back().last_block += static_cast<std::uint32_t>(chain.output_steps.size());
}

}  // namespace

PlanFile plan_to_save(const Plan& plan, const PlanAnswer& answer, const LoadedModel* loaded) {
  if (answer.inputs.by_node.empty()) return {plan};
  const Profile profile = answer.profile_of(plan);
  const Question& question = answer.question;
  PlanScope scope{.structure_sha256 = profile.structure_sha256, .keeps_input = question.keep_on_source.value_or(0) > 0};
  if (question.may_lose_accuracy() || !plan.variant.empty()) scope.weight_limits.emplace_back("accuracy");
  if (question.limits.leakage) scope.weight_limits.emplace_back("leakage");
  if (profile.noise_cut > 0) scope.weight_limits.emplace_back("noise");
  if (plan.tolerance) scope.weight_limits.emplace_back("tolerance");
  if (loaded != nullptr)
    if (const auto own = variant_of(*loaded, plan.variant))
      if (const auto chain = numbered_chain(plan, **own); chain && chain->sha256 == plan.chain_sha256) {
        scope.structure_sha256 = chain->structure_sha256;
        scope.graph_sha256 = graph_sha256((*own)->model);
        scope.blocks_sha256 = blocks_sha256((*own)->model.graph(), *chain);
      }
  if (scope.structure_sha256 == Sha256{}) return {plan};
  return {plan, std::move(scope)};
}

Result<PlanFile> read_saved_plan(const std::string& path) {
  TIDELINE_TRY(const std::string json, read_source(path, limits::kConfigFileBytesMax));
  return parse_plan_file(json, source_name(path));
}

Status check_plan_weights(const PlanFile& file, const Model& model, const Chain& chain) {
  if (file.plan.model_sha256 == chain.model_sha256) return {};
  if (!file.scope) return plan_misfit("it was made for another model, and without a `scope` it needs the same weights");
  const PlanScope& scope = *file.scope;
  if (scope.graph_sha256 ? *scope.graph_sha256 != graph_sha256(model) : scope.structure_sha256 != chain.structure_sha256)
    return plan_misfit(scope.graph_sha256 ? "it was made for another model, whose graph differs"
                                          : "it was made for another model, shape, input section or cut list");
  if (scope.weight_limits.empty()) return {};
  return plan_misfit(fmt::format("the model has other weights, which may change the {} that it was planned for",
                                 fmt::join(scope.weight_limits, " and ")));
}

Result<Plan> plan_for_model(const PlanFile& file, const LoadedModel& loaded, const ModelArguments& arguments) {
  Plan plan = file.plan;
  TIDELINE_TRY(const LoadedModel* own, variant_of(loaded, plan.variant));
  TIDELINE_TRY(const Chain chain, numbered_chain(plan, *own));
  if (plan.chain_sha256 == chain.sha256) return plan;
  TIDELINE_CHECK_OK(check_plan_weights(file, own->model, chain));
  // Leakage is measured for one size.
  if (!file.scope || std::ranges::count(file.scope->weight_limits, "leakage") > 0) return plan;
  const PlanScope& scope = *file.scope;
  const Graph& graph = own->model.graph();
  if (scope.structure_sha256 != chain.structure_sha256 && scope.blocks_sha256 != blocks_sha256(graph, chain)) {
    // `plan` uses no model.yaml for a sample of tensors, but `serve` does.
    if (plan.tiling || !scope.weight_limits.empty() || scope.blocks_sha256 != blocks_sha256(graph, chain, ChainSteps::kIgnored))
      return plan;
    extend_over_steps(chain, plan);
  }
  // The weights decide whether a first layer is a fixed filter, which hides nothing.
  if (scope.keeps_input) {
    TIDELINE_TRY(const std::uint32_t kept, first_feature_cut(own->model, chain, arguments));
    if (plan.segments.front().last_block + 1 < kept)
      return plan_misfit("it was made with --keep-on-source, but its first cut would now send the input");
  }
  plan.model_sha256 = chain.model_sha256;
  plan.chain_sha256 = chain.sha256;
  return plan;
}

}  // namespace tideline
