#include "planning/planner/search/graph_exits.h"

#include <algorithm>

#include "planning/planner/search/graph_walks.h"

namespace tideline {
namespace {

// An exit, or nothing: behind the last op.
using WayOut = std::optional<std::uint32_t>;

// The head is one more op, behind the one that it leaves from.
Table up_to(const Table& table, std::uint32_t index) {
  const TableExit& exit = table.exits[index];
  const std::vector<std::uint32_t> steps = steps_of(table, index);
  Table part = table;
  part.exits.clear();
  part.op_names.clear();
  part.runtime_ms.clear();
  part.output_bytes.clear();
  part.memory_bytes.clear();
  part.edges.clear();
  part.order.clear();
  part.keep_on_source = 0;
  std::vector<std::optional<std::uint32_t>> number(table.op_count());
  for (const std::uint32_t step : steps) {
    const std::uint32_t op = table.order[step];
    number[op] = part.op_count();
    part.order.push_back(part.op_count());
    part.op_names.push_back(table.op_names[op]);
    for (std::uint32_t device = 0; device < table.device_count(); ++device) part.runtime_ms.push_back(table.runtime(op, device));
    part.output_bytes.push_back(table.output_bytes[op]);
    part.memory_bytes.push_back(table.memory_bytes[op]);
    if (step < table.keep_on_source) ++part.keep_on_source;
  }
  for (const auto& [from, to] : table.edges)
    if (number[from] && number[to]) part.edges.emplace_back(*number[from], *number[to]);
  std::sort(part.edges.begin(), part.edges.end());
  part.result_bytes = exit.result_bytes;
  part.accuracy = exit.accuracy;
  if (!exit.has_head()) return part;
  part.edges.emplace_back(*number[exit.after_op], part.op_count());
  part.order.push_back(part.op_count());
  part.op_names.emplace_back("head");
  part.runtime_ms.insert(part.runtime_ms.end(), exit.runtime_ms.begin(), exit.runtime_ms.end());
  part.output_bytes.push_back(0);
  part.memory_bytes.push_back(0);
  if (head_stays(table, index)) part.keep_on_source = part.op_count();
  return part;
}

// What runs on that way, as a table without exits.
Table part_of(const Table& table, const WayOut& way) {
  if (way) return up_to(table, *way);
  Table whole = table;
  whole.exits.clear();
  return whole;
}

// The whole model first. Without leave to lose accuracy only the exits that lose none.
std::vector<WayOut> ways_out(const Table& table, const Question& question) {
  std::vector<WayOut> ways{std::nullopt};
  for (std::uint32_t i = 0; i < table.exits.size(); ++i)
    if (question.may_lose_accuracy() || table.exits[i].accuracy >= table.accuracy) ways.emplace_back(i);
  return ways;
}

// Its ops are the same, in the same order, and the head behind them; what it is worth is the whole table's to say.
Status adopt(const Table& table, const WayOut& way, WalkPlan& plan) {
  plan.walk.exit = way;
  if (way) {
    plan.walk.head_at = plan.walk.at.back();
    if (table.exits[*way].has_head()) {
      plan.walk.at.pop_back();
      plan.walk.devices.pop_back();
    }
  }
  auto value = walk_value(table, plan.walk);
  if (!value) return Error{ErrorCode::kInternal, "defect: " + value.error().message};
  plan.value = std::move(*value);
  return {};
}

}  // namespace

Result<WalkPlan> plan_graph_exits(const Table& table, const Question& question, std::string_view planner,
                                  const CancelToken& cancel) {
  std::optional<WalkPlan> best;
  std::optional<double> bound;
  for (const WayOut& way : ways_out(table, question)) {
    const double accuracy = way ? table.exits[*way].accuracy : table.accuracy;
    if (best && question.objective == Objective::kAccuracy && accuracy < best->value.total.accuracy) continue;
    auto plan = plan_graph(part_of(table, way), question, planner, cancel);
    if (!plan && plan.error().code == ErrorCode::kInfeasible) continue;
    if (!plan) return plan.error();
    TIDELINE_CHECK_OK(adopt(table, way, *plan));
    if (plan->bound) bound = std::min(*plan->bound, bound.value_or(*plan->bound));
    if (!best || is_better(question, *plan, *best)) best = std::move(*plan);
  }
  if (!best) return nothing_keeps_the_limits();
  best->bound = bound;
  return std::move(*best);
}

Result<WalkCandidate> graph_exit_candidate(const Table& table, const Question& question, std::uint32_t exit,
                                           const CancelToken& cancel) {
  const Question free{.objective = question.goal()};
  WalkCandidate candidate{.kind = WalkCandidate::Kind::kExit, .index = exit};
  TIDELINE_TRY(candidate.plan, plan_graph(up_to(table, exit), free, "auto", cancel));
  TIDELINE_CHECK_OK(adopt(table, exit, candidate.plan));
  candidate.infeasible = ruled_out(table, question, candidate.plan);
  return candidate;
}

Result<std::vector<WalkCandidate>> graph_exit_candidates(const Table& table, const Question& question,
                                                         const CancelToken& cancel) {
  TIDELINE_TRY(std::vector<WalkCandidate> list, graph_candidates(part_of(table, std::nullopt), question, cancel));
  for (const WayOut& way : ways_out(table, question)) {
    if (!way) continue;
    TIDELINE_TRY(WalkCandidate candidate, graph_exit_candidate(table, question, *way, cancel));
    list.push_back(std::move(candidate));
  }
  return list;
}

Result<std::vector<WalkPlan>> graph_exit_tradeoff(const Table& table, const Question& question, const CancelToken& cancel) {
  std::vector<WalkPlan> plans;
  for (const WayOut& way : ways_out(table, question)) {
    auto front = graph_front(part_of(table, way), question, cancel);
    if (!front && front.error().code == ErrorCode::kInfeasible) continue;
    if (!front) return front.error();
    for (WalkPlan& plan : *front) {
      TIDELINE_CHECK_OK(adopt(table, way, plan));
      plans.push_back(std::move(plan));
    }
  }
  if (plans.empty()) return nothing_keeps_the_limits();
  return plans;
}

}  // namespace tideline
