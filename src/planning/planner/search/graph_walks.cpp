#include "planning/planner/search/graph_walks.h"

#include <algorithm>
#include <cmath>
#include <functional>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "planning/planner/search/graph_period.h"
#include "planning/planner/search/graph_routes.h"
#include "planning/planner/search/graph_sums.h"
#include "planning/planner/search/problem.h"
#include "planning/planner/search/walks.h"

namespace tideline {
namespace {

// Where nobody has asked for every placement: about a second.
constexpr std::size_t kPlacementsTried = limits::kGraphPlacementsMax / 10;
// Plans of a trade-off that are kept before those that others beat are sorted out.
constexpr std::size_t kThinOut = 4096;

GraphLine line_of(const Table& table, const GraphRoute& route, const std::vector<std::vector<HopCode>>& codes) {
  GraphLine line;
  const auto ops = static_cast<std::uint32_t>(table.order.size());
  line.graph.ops = ops;
  OpGraph::Tensor input{.bytes = table.input_bytes, .readers = {}};
  std::vector<bool> reads_input(ops, true);
  for (std::uint32_t i = 0; i < ops; ++i)
    line.graph.tensors.push_back({.maker = i, .bytes = table.output_bytes[table.order[i]], .readers = {}});
  for (const auto& [from, to] : ordered_edges(table)) {
    line.graph.tensors[from].readers.push_back(to);
    reads_input[to] = false;
  }
  for (std::uint32_t i = 0; i < ops; ++i)
    if (reads_input[i]) input.readers.push_back(i);
  line.graph.tensors.push_back(std::move(input));
  for (std::size_t j = 0; j < route.devices.size(); ++j) {
    std::vector<double> work(ops);
    for (std::uint32_t i = 0; i < ops; ++i)
      work[i] = j > 0 && i < table.keep_on_source ? kNever : table.runtime(table.order[i], route.devices[j]);
    line.work.push_back(std::move(work));
    if (j == 0) continue;
    GraphLine::Link link{.per_byte = 1000 / bandwidth(table, route, j - 1, false),
                         .back = 1000 * table.result_bytes / bandwidth(table, route, j - 1, true)};
    for (const HopCode& code : codes[j - 1])
      if (code.codec != kRawCodec)
        link.codes.push_back(
            {.per_byte = code.ratio * link.per_byte, .encode = code.encode_ms, .decode = code.decode_ms, .loss = code.loss});
    line.links.push_back(std::move(link));
  }
  return line;
}

// In the table's numbers.
std::vector<std::uint32_t> codecs_of(const GraphPeriod& found, const std::vector<std::vector<HopCode>>& codes) {
  std::vector<std::uint32_t> codecs;
  for (std::size_t hop = 0; hop < codes.size() && hop < found.kind.size(); ++hop)
    codecs.push_back(codes[hop][found.kind[hop]].codec);
  return codecs;
}

Result<WalkPlan> judged(const Table& table, std::string_view planner, TableWalk walk) {
  WalkPlan plan{.planner = std::string(planner), .walk = std::move(walk), .value = {}, .note = ""};
  auto value = walk_value(table, plan.walk);
  if (!value) return Error{ErrorCode::kInternal, "defect: " + value.error().message};
  plan.value = std::move(*value);
  return plan;
}

// That objective, whatever the question's limits, with as much accuracy lost as it allows and anything can keep.
Question alone(const Table& table, const Question& question, Objective objective) {
  Question one{.objective = objective};
  if (question.may_lose_accuracy())
    one.limits.by[static_cast<std::size_t>(Objective::kAccuracy)] =
        std::min(table.accuracy, question.limits.of(Objective::kAccuracy).value_or(kAnyAccuracy));
  return one;
}

// Of an answer on one route, beside what was proven of others.
struct RoutePeriod {
  std::optional<WalkPlan> plan;  // nothing: none that is below
  double bound = 0;
};

Result<RoutePeriod> route_period(const Table& table, const Question& question, const GraphRoute& route,
                                 std::optional<std::uint32_t> only, const GraphPeriodOptions& options) {
  const auto codes = route_codes(table, route, question.may_lose_accuracy());
  GraphLine line = line_of(table, route, codes);
  if (const auto accuracy = question.limits.of(Objective::kAccuracy)) line.loss_max = table.accuracy - *accuracy + kSameValue;
  for (std::size_t j = 0; only && j < line.work.size(); ++j)
    if (j != *only) line.work[j].assign(line.graph.ops, kNever);
  const auto found = line_period(line, options);
  // Nothing on it is better than what there is.
  if (!found && found.error().code == ErrorCode::kInfeasible) return RoutePeriod{.plan = std::nullopt, .bound = options.below};
  if (!found) return found.error();
  if (found->part.empty()) return RoutePeriod{.plan = std::nullopt, .bound = found->bound};
  TIDELINE_TRY(WalkPlan plan, judged(table, "down-sets", graph_walk(table, route, found->part, codecs_of(*found, codes))));
  if (const double period = plan.value.total.period_ms; std::abs(period - found->period) > 1e-9 * period)
    return Error{ErrorCode::kInternal,
                 fmt::format("defect: down-sets found a period of {} ms, and it is {} ms", found->period, period)};
  return RoutePeriod{.plan = std::move(plan), .bound = found->bound};
}

Result<WalkPlan> plan_period(const Table& table, const Question& question, const GraphRoutes& routes, const CancelToken& cancel) {
  const Question free = alone(table, question, Objective::kPeriod);
  // Everything on one device first: what is no better gives way to it.
  std::optional<WalkPlan> best;
  TIDELINE_TRY(const std::vector<WalkCandidate> natives, graph_candidates(table, free, cancel));
  for (const WalkCandidate& native : natives)
    if (native.infeasible.empty() && (!best || is_better(free, native.plan, *best))) best = native.plan;
  // Of all routes: what none of them can be below.
  double bound = best->value.total.period_ms;
  GraphPeriodOptions options{.below = bound, .cancel = cancel};
  options.parts_max /= std::max<std::size_t>(1, routes.routes.size() / 8);
  for (const GraphRoute& route : routes.routes) {
    TIDELINE_TRY(RoutePeriod found, route_period(table, free, route, std::nullopt, options));
    bound = std::min(bound, found.bound);
    if (found.plan && is_better(free, *found.plan, *best)) best = std::move(found.plan);
    options.below = best->value.total.period_ms;
  }
  best->planner = "down-sets";
  best->bound = std::min(bound, best->value.total.period_ms);
  return std::move(*best);
}

Result<WalkPlan> plan_sum(const Table& table, const Question& question, const GraphRoutes& routes, const CancelToken& cancel) {
  std::optional<WalkPlan> best;
  bool is_best = true;
  for (const GraphRoute& route : routes.routes) {
    TIDELINE_TRY(const RouteUse use, least_sum(table, question, route, std::nullopt, cancel));
    is_best = is_best && use.is_best;
    TIDELINE_TRY(WalkPlan plan, judged(table, "min-cut", graph_walk(table, route, use.position, use.codecs)));
    if (!best || is_better(question, plan, *best)) best = std::move(plan);
  }
  if (!is_best) best->note = "not every choice of codecs was tried: there are too many";
  return std::move(*best);
}

// Every placement on every route that leaves on the source what must stay there, in every choice of codecs that the question
// allows and that are worth anything. kUnsupported beyond `most`.
Status each_placement(const Table& table, const Question& question, std::size_t most, const CancelToken& cancel,
                      const std::function<void(WalkPlan)>& visit) {
  const GraphRoutes routes = graph_routes(table, most);
  const auto edges = ordered_edges(table);
  const std::size_t ops = table.order.size();
  std::size_t tried = 0;
  for (const GraphRoute& route : routes.routes) {
    const auto codes = route_codes(table, route, question.may_lose_accuracy());
    const auto in_all_codes = [&](const std::vector<std::uint32_t>& position) -> Status {
      // The codes of the hops that are crossed as the digits of a number.
      std::vector<std::size_t> code(*std::max_element(position.begin(), position.end()), 0);
      for (std::size_t hop = 0;; ++code[hop]) {
        if (++tried > most)
          return Error{ErrorCode::kUnsupported,
                       fmt::format("at most {} placements of a graph of ops are tried one by one, and this one has more", most)};
        if (tried % 1024 == 0 && cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
        std::vector<std::uint32_t> codecs;
        for (std::size_t i = 0; i < code.size(); ++i) codecs.push_back(codes[i][code[i]].codec);
        TIDELINE_TRY(WalkPlan plan, judged(table, "exhaustive", graph_walk(table, route, position, codecs)));
        visit(std::move(plan));
        for (hop = 0; hop < code.size() && code[hop] + 1 == codes[hop].size(); ++hop) code[hop] = 0;
        if (hop == code.size()) return {};
      }
    };
    // The ops' positions as the digits of a number, each at least those of the ops before it.
    std::vector<std::uint32_t> position(ops, 0);
    const auto last = static_cast<std::uint32_t>(route.devices.size() - 1);
    const auto settle = [&](std::size_t from) {
      for (std::size_t i = from; i < ops; ++i) {
        position[i] = 0;
        for (const auto& [before, after] : edges)
          if (after == i) position[i] = std::max(position[i], position[before]);
      }
    };
    while (true) {
      TIDELINE_CHECK_OK(in_all_codes(position));
      std::size_t i = ops;
      while (i > table.keep_on_source && position[i - 1] == last) --i;
      if (i <= table.keep_on_source) break;
      ++position[i - 1];
      settle(i);
    }
  }
  return {};
}

Result<WalkPlan> best_placement(const Table& table, const Question& question, std::size_t most, const CancelToken& cancel) {
  std::optional<WalkPlan> best;
  TIDELINE_CHECK_OK(each_placement(table, question, most, cancel, [&](WalkPlan plan) {
    if (keeps_limits(table, question, plan) && (!best || is_better(question, plan, *best))) best = std::move(plan);
  }));
  if (!best) return nothing_keeps_the_limits();
  if (question.objective == Objective::kPeriod) best->bound = best->value.total.period_ms;
  return std::move(*best);
}

// Nothing: more than one quantity beside the accuracy is limited, or one that is no sum.
std::optional<Objective> only_limited_sum(const Limits& limits) {
  std::optional<Objective> only;
  for (const Objective objective : kObjectives) {
    if (objective == Objective::kAccuracy || !limits.of(objective)) continue;
    if (only || objective == Objective::kPeriod) return std::nullopt;
    only = objective;
  }
  return limits.memory ? std::nullopt : only;
}

// The most accurate plan within a limit on one sum: the least of that sum at any accuracy, then the least of what is more
// accurate than that, for as long as it keeps the limit.
Result<WalkPlan> most_accurate(const Table& table, const Question& question, Objective limited, const GraphRoutes& routes,
                               const CancelToken& cancel) {
  Question least = alone(table, question, limited);
  std::optional<WalkPlan> best;
  while (true) {
    TIDELINE_TRY(WalkPlan plan, plan_sum(table, least, routes, cancel));
    if (!keeps_limits(table, question, plan)) break;
    const double accuracy = plan.value.total.accuracy;
    best = std::move(plan);
    if (accuracy + kSameValue >= table.accuracy) break;
    least.limits.by[static_cast<std::size_t>(Objective::kAccuracy)] = std::min(table.accuracy, accuracy + 2 * kSameValue);
  }
  if (!best) return nothing_keeps_the_limits();
  return std::move(*best);
}

// The best within limits that the best of all breaks. What one of them alone rules out is known for any graph.
Result<WalkPlan> plan_within_limits(const Table& table, const Question& question, const GraphRoutes& routes,
                                    const CancelToken& cancel) {
  for (const Objective objective : kObjectives) {
    const auto limit = question.limits.of(objective);
    if (!limit || objective == question.objective) continue;
    TIDELINE_TRY(const WalkPlan least, plan_graph(table, alone(table, question, objective), "auto", cancel));
    if (least.note.empty() && !keeps(objective, least.bound.value_or(least.value.total.of(objective)), *limit))
      return nothing_keeps_the_limits();
  }
  if (const auto limited = only_limited_sum(question.limits); limited && question.objective == Objective::kAccuracy)
    return most_accurate(table, question, *limited, routes, cancel);
  auto plan = best_placement(table, question, kPlacementsTried, cancel);
  if (plan || plan.error().code != ErrorCode::kUnsupported) return plan;
  return Error{ErrorCode::kUnsupported,
               fmt::format("{}: drop the limit that the best plan for {} breaks, or join ops that belong "
                           "together",
                           plan.error().message, to_string(question.objective))};
}

// All ops as one, which is where what everything on one device costs is looked for.
Table as_one_op(const Table& table) {
  Table one = table;
  one.op_names = {"all"};
  one.runtime_ms.assign(table.devices.size(), 0);
  for (std::uint32_t op = 0; op < table.op_count(); ++op)
    for (std::uint32_t device = 0; device < table.device_count(); ++device) one.runtime_ms[device] += table.runtime(op, device);
  one.output_bytes = one.memory_bytes = {0};
  one.edges.clear();
  one.order = {0};
  one.keep_on_source = 0;
  return one;
}

// In which codecs the input gets to the route's device `position` best.
Result<std::vector<std::uint32_t>> native_codecs(const Table& one, const Question& question, const GraphRoute& route,
                                                 std::uint32_t position, const CancelToken& cancel) {
  if (one.codecs.empty() || position == 0) return std::vector<std::uint32_t>();
  if (question.objective != Objective::kPeriod) {
    TIDELINE_TRY(RouteUse use, least_sum(one, question, route, position, cancel));
    return std::move(use.codecs);
  }
  TIDELINE_TRY(const WalkPlan raw, judged(one, "native", graph_walk(one, route, {position})));
  TIDELINE_TRY(const RoutePeriod found,
               route_period(one, question, route, position, {.below = raw.value.total.period_ms, .cancel = cancel}));
  return found.plan ? found.plan->walk.codecs : std::vector<std::uint32_t>();
}

}  // namespace

bool is_better(const Question& question, const WalkPlan& plan, const WalkPlan& than) {
  const double mine = cost_of(question.objective, plan.value.total), other = cost_of(question.objective, than.value.total);
  return mine != other ? mine < other : plan.value.total.latency_ms < than.value.total.latency_ms;
}

Result<WalkPlan> plan_graph(const Table& table, const Question& question, std::string_view planner, const CancelToken& cancel) {
  const bool is_period = question.objective == Objective::kPeriod;
  if (planner == "exhaustive") return exhaustive_graph(table, question, cancel);
  const std::string_view own = is_period ? "down-sets" : "min-cut";
  if (planner != "auto" && planner != own)
    return Error{ErrorCode::kUnsupported, fmt::format("'{}' does not plan a graph of ops for {}: use auto, {} or exhaustive",
                                                      printable(planner), to_string(question.objective), own)};
  const GraphRoutes routes = graph_routes(table, limits::kGraphRoutesMax);
  auto plan = is_period ? plan_period(table, question, routes, cancel) : plan_sum(table, question, routes, cancel);
  if (!plan) return plan.error();
  if (!keeps_limits(table, question, *plan)) plan = plan_within_limits(table, question, routes, cancel);
  if (!plan || plan->planner == "exhaustive") return plan;
  if (!routes.is_all)
    plan->note += fmt::format("{}only the first {} routes were searched: there are too many", plan->note.empty() ? "" : "; ",
                              routes.routes.size());
  // A route that was not looked at may do better.
  if (!routes.is_all && plan->bound) plan->bound = 0;
  return plan;
}

Result<std::vector<WalkCandidate>> graph_candidates(const Table& table, const Question& question, const CancelToken& cancel) {
  const GraphRoutes routes = graph_routes(table, limits::kGraphRoutesMax);
  Table anywhere = table;
  anywhere.keep_on_source = 0;
  const Table one = as_one_op(table);
  std::vector<std::optional<WalkPlan>> best(table.devices.size());
  for (const GraphRoute& route : routes.routes)
    for (std::uint32_t j = 0; j < route.devices.size(); ++j) {
      const std::vector<std::uint32_t> position(table.order.size(), j);
      TIDELINE_TRY(const std::vector<std::uint32_t> codecs, native_codecs(one, question, route, j, cancel));
      TIDELINE_TRY(WalkPlan plan, judged(anywhere, "native", graph_walk(table, route, position, codecs)));
      auto& known = best[route.devices[j]];
      if (!known || is_better(question, plan, *known)) known = std::move(plan);
    }
  std::vector<WalkCandidate> list;
  for (std::uint32_t device = 0; device < best.size(); ++device) {
    if (!best[device]) continue;
    WalkCandidate candidate{.kind = WalkCandidate::Kind::kNative, .index = device, .plan = std::move(*best[device])};
    candidate.infeasible = ruled_out(table, question, candidate.plan);
    list.push_back(std::move(candidate));
  }
  return list;
}

Result<WalkPlan> exhaustive_graph(const Table& table, const Question& question, const CancelToken& cancel) {
  auto plan = best_placement(table, question, limits::kGraphPlacementsMax, cancel);
  if (plan || plan.error().code != ErrorCode::kUnsupported) return plan;
  return Error{ErrorCode::kUnsupported, plan.error().message + ": use --planner auto"};
}

Result<std::vector<WalkPlan>> graph_front(const Table& table, const Question& question, const CancelToken& cancel) {
  std::vector<WalkPlan> plans;
  const auto thin_out = [&] {
    plans = front_of(question, std::move(plans), [](const WalkPlan& plan) { return plan.value.total; });
  };
  const auto is_beaten = [&](const WalkPlan& plan) {
    return std::any_of(plans.begin(), plans.end(), [&](const WalkPlan& other) {
      const Values &mine = plan.value.total, &its = other.value.total;
      return its.latency_ms <= mine.latency_ms &&
             std::all_of(question.pareto.begin(), question.pareto.end(), [&](Objective objective) {
               return objective == Objective::kAccuracy ? its.accuracy >= mine.accuracy : its.of(objective) <= mine.of(objective);
             });
    });
  };
  const Status tried = each_placement(table, question, kPlacementsTried, cancel, [&](WalkPlan plan) {
    if (!keeps_limits(table, question, plan) || is_beaten(plan)) return;
    plans.push_back(std::move(plan));
    if (plans.size() % kThinOut == 0) thin_out();
  });
  if (!tried && tried.error().code == ErrorCode::kUnsupported)
    return Error{ErrorCode::kUnsupported,
                 tried.error().message + ": ask for one --objective instead of --pareto, or join ops that belong together"};
  if (!tried) return tried.error();
  if (plans.empty()) return nothing_keeps_the_limits();
  thin_out();
  return plans;
}

}  // namespace tideline
