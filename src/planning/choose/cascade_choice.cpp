#include "planning/choose/cascade_choice.h"

#include <algorithm>
#include <utility>

#include "planning/plan/program.h"

namespace tideline {
namespace {

// Of the original's time, for the checks.
constexpr double kCascadeOverhead = 0.03;
// For scaling limits. A few inputs are always passed on, whatever a sample has shown.
constexpr double kPassedMin = 0.02;

std::optional<double>& limit_on(Question& question, Objective objective) {
  return question.limits.by[static_cast<std::size_t>(objective)];
}

// The first stage is taken to cost a fixed part of the original on the source, in time and in energy.
Result<Values> first_stage_values(const PlanAnswer& answer, double time) {
  const Profile& profile = answer.profile();
  Plan whole{.model_sha256 = profile.model_sha256, .chain_sha256 = profile.chain_sha256};
  whole.segments = {{.node = answer.cluster.nodes[static_cast<std::size_t>(answer.cluster.source)].name,
                     .last_block = static_cast<std::uint32_t>(profile.blocks.size()) - 1}};
  TIDELINE_TRY(whole, complete_plan(whole, answer.cluster));
  TIDELINE_TRY(const Estimate alone, estimate(answer.inputs.cost(answer.cluster), whole));
  if (!alone.infeasible.empty()) return nothing_keeps_the_limits();
  const Values values = values_of(alone);
  const double load = time + kCascadeOverhead;
  return Values{.latency_ms = time * values.latency_ms, .energy_j = load * values.energy_j, .period_ms = load * values.period_ms};
}

// What the limits leave to the second stage, which is exact so that two losses never add up.
Question second_question(const PlanAnswer& answer, const Values& first, double passed, double rate_per_s) {
  Question question = answer.question;
  limit_on(question, Objective::kAccuracy) = answer.profile().accuracy;
  if (std::optional<double>& period = limit_on(question, Objective::kPeriod); !period && rate_per_s > 0)
    period = 1e3 / rate_per_s;
  if (std::optional<double>& latency = limit_on(question, Objective::kLatency)) *latency -= first.latency_ms;
  if (std::optional<double>& energy = limit_on(question, Objective::kEnergy)) *energy -= first.energy_j;
  for (const Objective mean : {Objective::kEnergy, Objective::kPeriod, Objective::kUpload})
    if (std::optional<double>& limit = limit_on(question, mean)) *limit /= std::max(passed, kPassedMin);
  return question;
}

Values both_stages(const Values& first, const Values& second, bool shares_source, double passed) {
  const double period_ms = passed * second.period_ms;
  return {.latency_ms = first.latency_ms + passed * second.latency_ms,
          .energy_j = first.energy_j + passed * second.energy_j,
          .period_ms = shares_source ? first.period_ms + period_ms : std::max(first.period_ms, period_ms),
          .upload_bytes = passed * second.upload_bytes,
          .accuracy = second.accuracy,
          .longest_ms = first.latency_ms + second.latency_ms};
}

Result<CascadePlan> plan_cascade(const PlanAnswer& answer, const FirstStageOption& stage, double rate_per_s,
                                 const CancelToken& cancel) {
  TIDELINE_TRY(const Values first, first_stage_values(answer, stage.time));
  PlanRequest request = answer.request(cancel);
  request.question = second_question(answer, first, stage.passed, rate_per_s);
  TIDELINE_TRY(PlanResult second, run_planner(request, "auto"));
  const bool shares_source = second.plan.segments.front().at == 0;
  CascadePlan cascade{.question = request.question, .values = both_stages(first, second.values, shares_source, stage.passed)};
  cascade.values.accuracy -= 1 - stage.agreement;
  if (!keeps_limits(answer.question, cascade.values)) return nothing_keeps_the_limits();
  // In front of a server it also spares the link, so it stays until half of the inputs go up.
  cascade.passed_max = std::max(passed_max_alone(first.latency_ms / second.values.latency_ms), shares_source ? 0 : 0.5);
  cascade.second = {.plan = std::move(second.plan), .estimate = std::move(second.estimate), .values = second.values};
  name_plan(answer, cascade.second);
  return cascade;
}

}  // namespace

double passed_max_alone(double time) { return 1 - time - kCascadeOverhead; }

void consider_cascade(const PlanChoice& choice, PlanAnswer& answer, const CancelToken& cancel) {
  if (!choice.lossy || !choice.lossy->first_stage || !answer.question.pareto.empty() ||
      answer.inputs.result_to != ResultTo::kSource)
    return;
  Result<CascadePlan> cascade = plan_cascade(answer, *choice.lossy->first_stage, choice.rate_per_s, cancel);
  if (!cascade) return;
  // A plan that keeps up with the rate comes first.
  const auto rank = [&](const Values& values) {
    const double period_ms = choice.rate_per_s > 0 ? std::max(values.period_ms, 1e3 / choice.rate_per_s) : 0;
    return std::tuple(period_ms, cost_of(answer.question.objective, values), values.latency_ms);
  };
  cascade->is_chosen = !answer.why_not.empty() || rank(cascade->values) < rank(answer.values);
  if (cascade->is_chosen) {
    static_cast<Candidate&>(answer) = cascade->second;
    answer.is_predicted = true;
    answer.why_not.clear();
  }
  answer.cascade = std::move(*cascade);
}

}  // namespace tideline
