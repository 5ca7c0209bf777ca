#include "plan_print.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/module_tags.h"
#include "core/base/text.h"
#include "core/report/table.h"
#include "plan_page.h"

namespace tideline::app {
namespace {

constexpr std::size_t kLabelWidth = 58;

using Column = report::Table::Column;
using Cell = report::Table::Cell;

Cell time_cell(Millis time) { return {format_millis(time), time.count()}; }

bool is_of_walks(const PlanAnswer& answer) { return answer.is_of_table() && !answer.is_placement; }

void add_columns(const std::vector<Objective>& shown, std::vector<Column>& columns) {
  for (const Objective objective : shown) columns.push_back({std::string(to_string(objective)), std::string(key_of(objective))});
}
void add_cells(const std::vector<Objective>& shown, const Values& values, std::vector<Cell>& cells) {
  for (const Objective objective : shown) cells.emplace_back(format_value(objective, values.of(objective)), values.of(objective));
}

report::Table candidate_table(const PlanAnswer& answer, const std::vector<Candidate>& candidates, std::string title) {
  const bool is_plain = answer.is_placement || (!answer.is_of_table() && !asks_more(answer));
  const std::vector<Objective> more = is_plain ? std::vector<Objective>{} : shown_quantities(answer);
  std::vector<Column> columns{{"", "mark", report::Table::kLeft},
                              {std::move(title), is_of_walks(answer) ? "plan" : "candidate", report::Table::kLeft},
                              {"latency", "latency_ms"}};
  if (!is_of_walks(answer)) columns.insert(columns.end(), {{"compute", "compute_ms"}, {"transfer", "transfer_ms"}});
  add_columns(more, columns);
  if (!answer.is_placement) columns.push_back({"", "not_possible", report::Table::kLeft});
  report::Table table(std::move(columns));
  for (const Candidate& one : candidates) {
    std::string where = is_of_walks(answer) ? one.name : one.where;
    if (one.kind == Candidate::Kind::kRoute && !answer.is_of_table())
      where = fmt::format("{}: {}", fmt::join(one.via, " > "), where);
    const std::string text = one.sends.empty() ? where : fmt::format("{}: {}", where, one.sends);
    const bool fits = text.size() <= kLabelWidth || one.sends.empty();
    std::vector<Cell> cells{std::string(1, one.is_chosen ? '*'
                                           : one.is_tie  ? '='
                                                         : ' '),
                            {fits ? text : where, text},
                            time_cell(one.estimate.latency)};
    if (!is_of_walks(answer)) cells.insert(cells.end(), {time_cell(one.estimate.compute), time_cell(one.estimate.transfer)});
    add_cells(more, one.values, cells);
    if (!answer.is_placement) cells.emplace_back(one.ruled_out.empty() ? "" : "not possible: " + one.ruled_out, one.ruled_out);
    table.add(std::move(cells));
    if (!fits) table.add_note("      " + one.sends);
  }
  return table;
}

void print_candidates(const Context& context, const PlanAnswer& answer, const std::vector<Candidate>& candidates,
                      std::string_view title) {
  if (candidates.empty()) return;
  fmt::print("\n");
  print_table(context, candidate_table(answer, candidates, std::string(title)));
}

// Up one route and home, whatever runs on the way.
bool only_goes_up(const Plan& plan) {
  const std::size_t top = plan.route.size() / 2;
  for (std::size_t i = 0; i < top; ++i)
    if (plan.route[i] != plan.route[plan.route.size() - 1 - i]) return false;
  return plan.segments.back().at <= top;
}

std::string in_codec(const std::string& codec) { return codec == "raw" ? "" : " in " + codec; }

void print_hop(const PlanAnswer& answer, const HopEstimate& hop) {
  const Link& link = answer.cluster.links[hop.link];
  fmt::print("  {:<16} {:<45} {:>10}\n", "   |",
             fmt::format("{} up{}, {} back{} at {}, rtt {}", format_bytes(hop.bytes), in_codec(hop.codec),
                         format_bytes(hop.result_bytes), in_codec(hop.back_codec), format_bandwidth(link.bytes_per_s),
                         format_millis(hop.rtt)),
             format_millis(hop.total()));
}

void print_stages(const PlanAnswer& answer) {
  const Estimate& estimate = answer.estimate;
  const std::vector<BlockProfile> blocks = answer.profile_of(answer.plan).blocks;
  // Where it says more than the nodes that compute.
  if (!only_goes_up(answer.plan) || (!is_chain(answer.cluster) && answer.plan.route.size() > 1))
    fmt::print("  route {}\n", fmt::join(answer.plan.route, " > "));
  for (const StageEstimate& stage : estimate.stages) {
    for (const HopEstimate& hop : estimate.hops)
      if (hop.at + 1 == stage.at) print_hop(answer, hop);
    if (!stage.has_segment) {
      fmt::print("  {:<16} forwards\n", stage.node);
      continue;
    }
    const std::string names = stage.first_block == stage.last_block
                                  ? blocks[stage.first_block].name
                                  : fmt::format("{} .. {}", blocks[stage.first_block].name, blocks[stage.last_block].name);
    fmt::print("  {:<16} {:<45} {:>10}  {}\n", stage.node,
               fmt::format("blocks {}-{} ({:.34})", stage.first_block, stage.last_block, names), format_millis(stage.compute),
               format_bytes(stage.memory_bytes));
  }
}

// The source before, the nodes side by side, their links, and the source behind.
void print_tiled_stages(const PlanAnswer& answer) {
  const PlanTiling& tiling = *answer.plan.tiling;
  fmt::print("  {}{}: {} side by side\n", answer.where, tiling.reuse ? ", reusing overlaps" : "",
             format_millis(answer.tiles->in_tiles));
  if (tiling.neurons) fmt::print("  divided by neurons: block {}\n", fmt::join(tiling.neurons->blocks, ", "));
  for (const StageEstimate& stage : answer.estimate.stages) {
    if (!stage.has_segment) continue;
    const bool is_divided = stage.at != kStageBeforeTiles && stage.at != kStageBehindTiles;
    fmt::print("  {:<16} {:<45} {:>10}  {}\n", stage.node,
               fmt::format("{}blocks {}-{}", is_divided ? "its part of " : "", stage.first_block, stage.last_block),
               format_millis(stage.compute), format_bytes(stage.memory_bytes));
  }
  for (const HopEstimate& hop : answer.estimate.hops)
    fmt::print("  {:<16} {:<45} {:>10}\n", "   |",
               fmt::format("{} -> {}: {} up, {} back", hop.from, hop.to, format_bytes(hop.bytes), format_bytes(hop.result_bytes)),
               format_millis(hop.forward + hop.back));
}

void print_model_plan(const PlanAnswer& answer) {
  const std::vector<std::string> counted = energy_of(answer);
  if (asks_more(answer) || !counted.empty()) {
    std::vector<std::string> parts;
    for (const Objective objective : shown_quantities(answer))
      parts.push_back(fmt::format("{} {}{}", to_string(objective), format_value(objective, answer.values.of(objective)),
                                  objective == Objective::kEnergy ? fmt::format(" of {}", fmt::join(counted, ", ")) : ""));
    fmt::print("  {}\n", fmt::join(parts, "; "));
  }
  answer.plan.tiling ? print_tiled_stages(answer) : print_stages(answer);
}

// "ops 0-3 (c1 .. p2)" for each run of ops on one device, in the order of the chain.
void print_placement(const PlanAnswer& answer) {
  const Table& table = answer.table;
  for (const PlanSegment& segment : answer.plan.segments) {
    double compute_ms = 0;
    for (std::uint32_t k = segment.first_block; k <= segment.last_block; ++k)
      compute_ms += table.runtime(table.order[k], answer.walk->walk.devices[k]);
    const std::string& first = table.op_names[table.order[segment.first_block]];
    const std::string& last = table.op_names[table.order[segment.last_block]];
    const std::uint32_t ops = segment.last_block - segment.first_block + 1;
    fmt::print("  {:<16} {:>4} ops  {:<32} {:>12}\n", segment.node, ops, ops == 1 ? first : fmt::format("{} .. {}", first, last),
               format_millis(Millis{compute_ms}));
  }
}

void print_walk(const PlanAnswer& answer) {
  std::vector<std::string> values{"latency " + format_millis(answer.estimate.latency)};
  for (const Objective objective : shown_quantities(answer))
    values.push_back(fmt::format("{} {}", to_string(objective), format_value(objective, answer.values.of(objective))));
  fmt::print("{}; planned for {} by {}\n", fmt::join(values, ", "), to_string(answer.question.objective), answer.plan.planner);
  const double period = answer.values.period_ms;
  if (const auto& bound = answer.walk->bound)
    fmt::print("{}\n", *bound >= period ? "proven: no placement has a smaller period"
                                        : fmt::format("no placement has a period below {} ({:.1f} % of this one's)",
                                                      format_value(Objective::kPeriod, *bound), 100 * *bound / period));
  if (!answer.stats.note.empty()) fmt::print("({})\n", answer.stats.note);
  fmt::print("  {}\n", answer.where);
  if (const auto names = energy_of(answer); !names.empty()) fmt::print("  energy of {}\n", fmt::join(names, ", "));
}

}  // namespace

void print_plan(const Context& context, const PlanAnswer& answer, bool with_changes) {
  if (context.output == Output::kJson) return fmt::print("{}\n", plan_json(answer));
  if (is_csv(context))
    return print_table(context, candidate_table(answer, answer.pairs.empty() ? answer.candidates : answer.pairs, "candidate"));
  if (is_of_walks(answer)) {
    print_walk(answer);
  } else {
    const Estimate& estimate = answer.estimate;
    fmt::print("{}{} = {} compute + {} transfer, planned by {}\n", answer.is_of_table() ? "" : answer.profile().model_name + ": ",
               format_millis(estimate.latency), format_millis(estimate.compute), format_millis(estimate.transfer),
               answer.plan.planner);
    if (const std::string leaving = leaving_text(estimate); !leaving.empty()) fmt::print("on average: {}\n", leaving);
    if (!answer.stats.note.empty()) fmt::print("({})\n", answer.stats.note);
    answer.is_of_table() ? print_placement(answer) : print_model_plan(answer);
  }
  const auto routes = std::find_if(answer.candidates.begin(), answer.candidates.end(), [&](const Candidate& one) {
    return one.kind == Candidate::Kind::kRoute && !answer.is_of_table();
  });
  print_candidates(context, answer, {answer.candidates.begin(), routes}, "candidate");
  print_candidates(context, answer, {routes, answer.candidates.end()}, "best along each route");
  print_candidates(context, answer, answer.pairs,
                   answer.is_of_table() ? "best cut per pair of devices" : "best cut per pair of nodes");
  const std::vector<std::string> changes = with_changes ? changes_of(answer) : std::vector<std::string>{};
  if (!changes.empty()) fmt::print("\nwhat would change the plan\n");
  for (const std::string& line : changes) fmt::print("  {}\n", line);
  fmt::print("\n{}\n", verdict_of(answer));
  if (const std::string tiles = tiles_text(answer); !tiles.empty()) fmt::print("{}\n", tiles);
  for (const std::string& line : compared_lines(answer)) fmt::print("{}\n", line);
  if (const std::string slower = slower_text(answer); !slower.empty()) fmt::print("\n{}\n", slower);
}

Status print_front(const Context& context, const QuestionArguments& arguments, const PlanAnswer& answer) {
  std::vector<Objective> quantities{Objective::kLatency};
  for (const Objective objective : shown_quantities(answer)) quantities.push_back(objective);
  std::vector<Column> columns;
  if (answer.is_of_table()) columns.push_back({"", "mark", report::Table::kLeft});
  columns.push_back({"plan", "plan", report::Table::kLeft});
  add_columns(quantities, columns);
  if (answer.is_of_table()) columns.push_back({"", "note", report::Table::kLeft});
  report::Table table(std::move(columns));
  for (const Candidate& plan : answer.front) {
    std::vector<Cell> cells;
    if (answer.is_of_table()) cells.emplace_back(" ");
    cells.emplace_back(description_of(plan));
    add_cells(quantities, plan.values, cells);
    if (answer.is_of_table()) cells.emplace_back("");
    table.add(std::move(cells));
  }
  const std::string json = plan_json(answer);
  if (context.output == Output::kJson)
    fmt::print("{}\n", json);
  else
    print_table(context, table);
  TIDELINE_CHECK_OK(write_front_files(context, arguments, answer, json, table));
  if (!is_prose(context)) return {};
  std::vector<std::string_view> names;
  for (const Objective objective : answer.question.pareto) names.push_back(to_string(objective));
  const std::size_t count = answer.front.size();
  fmt::print("\n{} Pareto-optimal plan{} for {}\n", count, count == 1 ? "" : "s", fmt::join(names, ", "));
  if (!answer.stats.note.empty()) fmt::print("({})\n", answer.stats.note);
  return {};
}

Status print_why_not(Context& context, const PlanAnswer& answer) {
  const std::string message = describe(answer.why_not) + (answer.tiles ? ". " + tiles_text(answer) : "");
  if (context.output != Output::kJson) return Error{ErrorCode::kInfeasible, message};
  context.exit_code = kExitInfeasible;
  fmt::print(stderr, "tideline: {}\n", printable(message, kMessageBytesMax));
  fmt::print("{}\n", without_tags(plan_json(answer)));
  return {};
}

}  // namespace tideline::app
