#include "research/placement/place.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <span>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "research/placement/annealing.h"
#include "research/placement/exact.h"
#include "research/placement/relaxation.h"
#include "research/placement/search_state.h"

namespace tideline::placement {
namespace {

// Beyond the first CBC seldom finishes; the second takes about a gigabyte.
constexpr std::size_t kAutoVariablesMax = 10'000;
constexpr std::size_t kExactVariablesMax = 500'000;
constexpr std::size_t kViolationsNamed = 3;
constexpr double kBoundTolerance = 1e-6;

Error no_placement(std::string_view why) { return {ErrorCode::kInfeasible, fmt::format("no placement exists: {}", why)}; }

Placed judged(const Problem& problem, const Solution& found, Method method) {
  const Solution solution = without_needless_detours(problem, found);
  Placed placed{.placement = {.nodes = solution.nodes}, .found_by = method};
  for (std::size_t stream = 0; stream < solution.paths.size(); ++stream) {
    std::vector<std::size_t>& route = placed.placement.routes.emplace_back(1, solution.nodes[problem.app.streams[stream].from]);
    for (const std::size_t arc : solution.paths[stream]) route.push_back(problem.network.arcs()[arc].to);
  }
  placed.audit = audit(problem.app, problem.cluster, placed.placement);
  placed.objective = problem.objective(placed.audit.metrics);
  return placed;
}

// What needs no search.
Status check_necessary_conditions(const Problem& problem) {
  double needed = 0, offered = 0;
  for (std::size_t op = 0; op < problem.candidates.size(); ++op) {
    const Operator& wanted = problem.app.operators[op];
    needed += wanted.cores;
    if (problem.candidates[op].empty())
      return no_placement(fmt::format("none of the nodes that '{}' may use has its {:.4g} cores and {} of memory", wanted.name,
                                      wanted.cores, format_bytes(wanted.memory)));
  }
  for (const Node& node : problem.cluster.nodes) offered += cores_of(node) / node.slowdown;
  if (needed > offered * (1 + kSlack))
    return no_placement(fmt::format("the operators need {:.6g} cores, and all nodes together have {:.6g}", needed, offered));
  for (const Metric metric : {kResponseTime, kTraffic, kRisk, kCost}) {
    if (!problem.app.limits[metric]) continue;
    const double least = least_possible(problem, metric);
    if (std::isfinite(least) && problem.excess(metric, least) > kSlack)
      return no_placement(fmt::format("the limit on {} is {}, and no placement does better than {}", kMetricNames[metric],
                                      format_metric(metric, *problem.app.limits[metric]), format_metric(metric, least)));
  }
  return {};
}

Error infeasible(const Placed& closest, bool is_proven) {
  const std::vector<std::string>& all = closest.audit.violations;
  const std::string broken = fmt::format(
      "the closest one breaks {}{}", fmt::join(std::span(all).first(std::min(all.size(), kViolationsNamed)), "; and "),
      all.size() > kViolationsNamed ? fmt::format("; and {} more", all.size() - kViolationsNamed) : "");
  if (is_proven) return no_placement(broken);
  return {ErrorCode::kInfeasible, "no placement was found, though one may exist: " + broken};
}

Placed search_placement(const Problem& problem, const PlaceOptions& options, const Control& control) {
  return judged(problem, anneal(problem, relaxed_assignment(problem), options.seed, control), Method::kHeuristic);
}

bool is_feasible(const std::optional<Placed>& placed) { return placed && placed->audit.violations.empty(); }

// CBC's tolerances are absolute, so its proof counts only if `scale` is near the objective. One very slow or expensive node
// puts the typical objective far above it.
Result<ExactResult> place_at_own_scale(const Problem& problem, double scale, const PlaceOptions& options,
                                       const Control& control) {
  constexpr double kScaleRatioMax = 20;
  std::optional<Solution> earlier;
  for (;;) {
    TIDELINE_TRY(ExactResult exact, place_exactly(problem, scale, options.solver_seconds, control.cancel));
    if (!exact.solution) return earlier ? ExactResult{.solution = earlier} : exact;
    const Placed solved = judged(problem, *exact.solution, Method::kExact);
    if (solved.objective * kScaleRatioMax >= scale) return exact;
    if (solved.objective <= 0 || !exact.is_proven) {
      exact.bound = 0;
      return exact;
    }
    scale = solved.objective;
    earlier = std::move(exact.solution);
  }
}

}  // namespace

Result<Placed> place(const Application& application, const Cluster& cluster, const PlaceOptions& options,
                     const Control& control) {
  const Problem problem(application, cluster);
  TIDELINE_CHECK_OK(check_necessary_conditions(problem));
  const std::size_t variables = programme_variables(problem);
  const bool is_exact = options.method == Method::kExact;
  if (is_exact && variables > kExactVariablesMax)
    return Error{ErrorCode::kOverloaded,
                 fmt::format("the exact programme has {} variables, and the limit is {}: use the heuristic", variables,
                             kExactVariablesMax)};
  std::optional<Placed> best;
  double bound = 0;
  if (!is_exact) best = search_placement(problem, options, control);
  if (is_feasible(best)) best->bound = bound = lower_bound(problem, best->objective, control);
  std::vector<std::string> notes;
  bool has_none = false;
  if (is_exact ||
      (options.method == Method::kAuto && variables <= kAutoVariablesMax && !(is_feasible(best) && best->is_optimal()))) {
    control.report({"placing", 0, 1, "solving exactly"});
    const double scale = is_feasible(best) ? best->objective : problem.objective(problem.typical);
    const auto exact = place_at_own_scale(problem, scale, options, control);
    if (!exact && (is_exact || exact.error().code == ErrorCode::kCancelled)) return exact.error();
    if (!exact) notes.push_back(exact.error().message);
    if (exact && !exact->is_proven)
      notes.push_back(fmt::format("CBC did not finish within {:g} s (--time)", options.solver_seconds));
    if (exact && is_feasible(best) && exact->bound > best->objective * (1 + kBoundTolerance))
      notes.emplace_back("CBC's bound is above a placement that exists, so it is not used");
    else if (exact)
      bound = std::max(bound, exact->bound);
    has_none = exact && exact->is_proven && !exact->solution;
    // CBC's tolerance is wider than the audit's.
    const auto solved =
        exact && exact->solution ? std::optional(judged(problem, *exact->solution, Method::kExact)) : std::nullopt;
    if (is_feasible(solved) && (!is_feasible(best) || solved->objective < best->objective)) best = solved;
    if (!best && !has_none && !solved)
      return Error{ErrorCode::kOverloaded, "CBC found no placement in its time: raise --time, or use the heuristic"};
  }
  // For the constraint to name.
  if (!best) best = search_placement(problem, options, control);
  if (control.cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  const bool has_choice = problem.network.has_alternatives() ||
                          std::ranges::any_of(problem.candidates, [](const auto& nodes) { return nodes.size() > 1; });
  if (!is_feasible(best)) return infeasible(*best, has_none || !has_choice || std::isinf(least_possible(problem, kTraffic)));
  best->bound = has_choice ? std::min(bound, best->objective) : best->objective;
  best->notes = std::move(notes);
  return std::move(*best);
}

}  // namespace tideline::placement
