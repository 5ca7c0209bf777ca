#include "plan_print.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/report/table.h"
#include "plan_page.h"
#include "planning/choose/layer_text.h"
#include "planning/plan/image_cuts.h"

namespace tideline::app {
namespace {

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
    std::vector<Cell> cells{std::string(1, one.is_chosen ? '*'
                                           : one.is_tie  ? '='
                                                         : ' '),
                            {answer.is_of_table() ? text : label_of(answer, one), text},
                            time_cell(one.estimate.latency)};
    if (!is_of_walks(answer)) cells.insert(cells.end(), {time_cell(one.estimate.compute), time_cell(one.estimate.transfer)});
    add_cells(more, one.values, cells);
    if (!answer.is_placement) cells.emplace_back(one.ruled_out.empty() ? "" : "not possible: " + one.ruled_out, one.ruled_out);
    table.add(std::move(cells));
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

void add_hop(const PlanAnswer& answer, const HopEstimate& hop, report::Table& table) {
  table.add({hop.from + " -> " + hop.to,
             fmt::format("{} up{}, {} back{} at {}, rtt {}", format_bytes(hop.bytes), in_codec(hop.codec),
                         format_bytes(hop.result_bytes), in_codec(hop.back_codec),
                         format_bandwidth(answer.cluster.links[hop.link].bytes_per_s), format_millis(hop.rtt)),
             time_cell(answer.plan.tiling ? hop.forward + hop.back : hop.total())});
}

// Along the route. Tiles run side by side, so their links come last.
report::Table stage_table(const PlanAnswer& answer) {
  const Profile blocks = answer.profile_of(answer.plan);
  const bool is_tiled = answer.plan.tiling.has_value();
  report::Table table({{"stage", "stage", report::Table::kLeft},
                       {"work", "work", report::Table::kLeft},
                       {"time", "time_ms"},
                       {"memory", "memory"}});
  for (const StageEstimate& stage : answer.estimate.stages) {
    for (const HopEstimate& hop : answer.estimate.hops)
      if (!is_tiled && hop.at + 1 == stage.at) add_hop(answer, hop, table);
    if (!stage.has_segment) continue;
    const bool is_divided = is_tiled && stage.at != kStageBeforeTiles && stage.at != kStageBehindTiles;
    table.add({stage.node, (is_divided ? "its part of " : "") + layer_range(blocks, stage.first_block, stage.last_block),
               time_cell(stage.compute), format_bytes(stage.memory_bytes)});
  }
  for (const HopEstimate& hop : answer.estimate.hops)
    if (is_tiled) add_hop(answer, hop, table);
  return table;
}

void print_tiling(const PlanAnswer& answer) {
  const PlanTiling& tiling = *answer.plan.tiling;
  fmt::print("  {}{}: {} side by side\n", answer.where, tiling.reuse ? ", reusing overlaps" : "",
             format_millis(answer.tiles->in_tiles));
  if (!tiling.neurons) return;
  std::vector<std::string> layers;
  for (const std::uint32_t block : tiling.neurons->blocks) layers.push_back(layer_range(answer.profile(), block, block));
  fmt::print("  divided by neurons: {}\n", fmt::join(layers, ", "));
}

void print_changes(const PlanAnswer& answer) {
  const std::vector<std::string> changes = changes_of(answer);
  if (!changes.empty()) fmt::print("\nwhat would change the plan\n");
  for (const std::string& line : changes) fmt::print("  {}\n", line);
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

void print_plan(const Context& context, const PlanAnswer& answer) {
  if (context.output == Output::kJson) return fmt::print("{}\n", plan_json(answer));
  if (is_csv(context))
    return print_table(context, candidate_table(answer, answer.pairs.empty() ? answer.candidates : answer.pairs, "candidate"));
  fmt::print("{}\n", verdict_of(answer));
  print_candidates(context, answer, answer.candidates, "candidate");
  print_candidates(context, answer, answer.pairs, "best cut per pair of devices");
  fmt::print("\n");
  if (is_of_walks(answer)) {
    print_walk(answer);
  } else {
    const Estimate& estimate = answer.estimate;
    fmt::print("{} = {} compute + {} transfer, planned by {}\n", format_millis(estimate.latency), format_millis(estimate.compute),
               format_millis(estimate.transfer), answer.plan.planner);
    if (!answer.stats.note.empty()) fmt::print("({})\n", answer.stats.note);
    print_placement(answer);
  }
  print_changes(answer);
  if (const auto lines = compared_lines(answer); !lines.empty()) fmt::print("\n{}\n", fmt::join(lines, "\n"));
}

double frames_per_s(const Values& values) { return 1e3 / std::max(values.period_ms, 1e-6); }

void print_headline(std::string_view title, const std::string& label, const Values& values) {
  fmt::print("{}: {} ({}, {:.1f} frames/s).\n", title, label, format_millis(Millis(values.latency_ms)), frames_per_s(values));
}

void print_plan_details(const Context& context, const PlanAnswer& answer) {
  print_candidates(context, answer, answer.pairs, "best cut per pair of nodes");
  fmt::print("\n");
  print_table(context, stage_table(answer), "  ");
  if (context.output == Output::kMarkdown) fmt::print("\n");
  if (answer.plan.tiling)
    print_tiling(answer);
  else if (!only_goes_up(answer.plan) || (!is_chain(answer.cluster) && answer.plan.route.size() > 1))
    fmt::print("  route {}\n", fmt::join(answer.plan.route, " > "));
  if (const std::string leaving = leaving_text(answer.estimate); !leaving.empty()) fmt::print("  on average: {}\n", leaving);
  if (const auto names = energy_of(answer); !names.empty()) fmt::print("  energy of {}\n", fmt::join(names, ", "));
  if (!answer.stats.note.empty()) fmt::print("  ({})\n", answer.stats.note);
  print_changes(answer);
  std::vector<std::string> remarks = compared_lines(answer);
  remarks.insert(remarks.end(), {tiles_text(answer), slower_text(answer)});
  std::erase(remarks, "");
  if (!remarks.empty()) fmt::print("\n{}\n", fmt::join(remarks, "\n"));
}

bool is_worth_listing(const PlanAnswer& answer, const Candidate& candidate) {
  const Plan& plan = candidate.plan;
  if (answer.is_of_table() || candidate.is_chosen || plan.tiling) return true;
  if (plan.variant.starts_with("bottleneck") && plan.segments.size() == 1) return false;
  const std::string node = network_node(answer.profile_of(plan), plan);
  if (node.empty() || plan.segments.size() == 1) return true;
  if (plan.variant.starts_with("bottleneck")) return false;
  if (std::ranges::any_of(plan.codecs, is_image_codec)) return true;
  const Objective goal = answer.question.objective;
  return std::ranges::none_of(answer.candidates, [&](const Candidate& whole) {
    return whole.kind == Candidate::Kind::kNative && whole.plan.segments.front().node == node && whole.plan.exit == plan.exit &&
           whole.plan.variant == plan.variant && whole.ruled_out.empty() &&
           cost_of(goal, whole.values) <= cost_of(goal, candidate.values);
  });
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
    cells.emplace_back(label_of(answer, plan), description_of(plan));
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
  fmt::print("{}\n", plan_json(answer));
  return {};
}

}  // namespace tideline::app
