// A model on a cluster, with one number changed.
#include <algorithm>

#include "core/base/limits.h"
#include "planning/cluster/routes.h"
#include "planning/planner/scenarios.h"

namespace tideline {
namespace {

// Blocks times places that are planned in about a second on any machine; questions with limits take ten times as long.
constexpr double kPlainWork = 20'000'000;
constexpr double kLimitedWork = 2'000'000;

class ModelScenarios final : public Scenarios {
 public:
  ModelScenarios(const PlanRequest& idle, const std::vector<double>& busy) : idle_(idle) {
    const Cluster& cluster = *idle.cost.cluster;
    names = names_of(cluster);
    question = idle.question;
    loads = busy;
    for (const BlockProfile& block : idle.cost.profiles[0]->blocks) layers.push_back(block.name);
    const auto routes = routes_of(cluster);
    const double size = static_cast<double>(layers.size() * (routes ? routes->places.size() : 1));
    plans_max =
        static_cast<std::size_t>(std::min(limits::kWhatIfPlansMax, (is_straight(question) ? kPlainWork : kLimitedWork) / size));
  }

  std::optional<double> now(const Parameter& parameter) const override {
    return current_value(*idle_.cost.cluster, loads, question, parameter);
  }

  Result<Candidate> best(const At& at, const Question& asked, std::string_view planner) const override {
    const Cluster cluster = cluster_at(at);
    TIDELINE_TRY(PlanResult found, run_planner(request(cluster, at, asked), planner));
    return Candidate{.kind = Candidate::Kind::kGiven,
                     .plan = std::move(found.plan),
                     .estimate = std::move(found.estimate),
                     .values = found.values};
  }

  Result<std::optional<Candidate>> like(const At& at, const Question& asked, const Candidate& candidate) const override {
    const Cluster cluster = cluster_at(at);
    return candidate_like(request(cluster, at, asked), candidate);
  }

  Result<std::vector<Candidate>> natives(const At& at, const Question& asked) const override {
    const Cluster cluster = cluster_at(at);
    return native_candidates(request(cluster, at, asked));
  }

  std::optional<Values> cost(const At& at, const Candidate& plan) const override {
    const Cluster cluster = cluster_at(at);
    const auto estimated = estimate(request(cluster, at, {}).cost, plan.plan);
    if (!estimated || !estimated->infeasible.empty()) return std::nullopt;
    return values_of(*estimated);
  }

 private:
  Cluster cluster_at(const At& at) const {
    return at ? with_parameter(*idle_.cost.cluster, loads, at->parameter, at->value) : with_loads(*idle_.cost.cluster, loads);
  }
  PlanRequest request(const Cluster& cluster, const At& at, const Question& asked) const {
    PlanRequest changed = idle_;
    changed.cost.cluster = &cluster;
    changed.question = at ? with_parameter(asked, at->parameter, at->value) : asked;
    return changed;
  }

  const PlanRequest idle_;
};

}  // namespace

bool is_straight(const Question& question) {
  return !question.limits.any() && (question.objective == Objective::kLatency || question.objective == Objective::kEnergy);
}

std::unique_ptr<Scenarios> scenarios_of(const PlanRequest& idle, const std::vector<double>& loads) {
  return std::make_unique<ModelScenarios>(idle, loads);
}

}  // namespace tideline
