#include "plan_page.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cli/page_file.h"
#include "core/platform/files.h"
#include "core/report/bars_figure.h"
#include "core/report/front_figure.h"
#include "core/report/site_figure.h"
#include "plan_print.h"
#include "planning/choose/layer_text.h"
#include "planning/explain/cut_costs.h"
#include "planning/explain/plan_figures.h"

namespace tideline::app {
namespace {

// In a unit that makes the numbers short.
struct Shown {
  std::string label;
  double factor = 1;
};

Shown shown(Objective objective, const std::vector<Values>& values) {
  double largest = 0;
  for (const Values& value : values) largest = std::max(largest, value.of(objective));
  switch (objective) {
    case Objective::kLatency: return {"latency (ms)"};
    case Objective::kPeriod: return {"period (ms)"};
    case Objective::kEnergy: return largest < 1 ? Shown{"energy (mJ)", 1e3} : Shown{"energy (J)"};
    case Objective::kUpload: return largest < 1e6 ? Shown{"upload (kB)", 1e-3} : Shown{"upload (MB)", 1e-6};
    case Objective::kAccuracy: return {"accuracy"};
  }
  return {};
}

// Where in the figure the good plans are: "better: left, down and dark".
std::string better(const Question& question) {
  const auto is_more = [&](std::size_t i) { return question.pareto[i] == Objective::kAccuracy; };
  const char* const x = is_more(0) ? "right" : "left";
  const char* const y = is_more(1) ? "up" : "down";
  return question.pareto.size() == 2 ? fmt::format("better: {} and {}", x, y) : fmt::format("better: {}, {} and dark", x, y);
}

// From 0 for the worst value of the third quantity to 1 for the best.
double shade_of(const Question& question, const std::vector<Values>& values, const Values& of) {
  if (question.pareto.size() < 3) return 1;
  const Objective third = question.pareto[2];
  const auto [least, most] = std::minmax_element(
      values.begin(), values.end(), [&](const Values& left, const Values& right) { return left.of(third) < right.of(third); });
  const double range = most->of(third) - least->of(third);
  if (range <= 0) return 1;
  const double share = (of.of(third) - least->of(third)) / range;
  return third == Objective::kAccuracy ? share : 1 - share;
}

report::FrontFigure figure_of(const PlanAnswer& answer) {
  const Question& question = answer.question;
  std::vector<Values> values;
  for (const Candidate& plan : answer.front) values.push_back(plan.values);
  const Shown x = shown(question.pareto[0], values);
  const Shown y = shown(question.pareto[1], values);
  std::vector<std::string_view> quantities;
  for (const Objective objective : question.pareto) quantities.push_back(to_string(objective));
  report::FrontFigure figure{
      .title = answer.is_of_table() ? "Trade-off" : answer.profile().model_name,
      .subtitle = fmt::format("{} Pareto-optimal plan{} for {}; {}", values.size(), values.size() == 1 ? "" : "s",
                              fmt::join(quantities, ", "), better(question)),
      .x = {.label = x.label},
      .y = {.label = y.label}};
  // Where more is better the line would not be a lower bound.
  figure.joined =
      question.pareto.size() == 2 && question.pareto[0] != Objective::kAccuracy && question.pareto[1] != Objective::kAccuracy;
  for (std::size_t i = 0; i < values.size(); ++i) {
    std::vector<std::string> numbers;
    for (const Objective objective : question.pareto)
      numbers.push_back(objective == Objective::kAccuracy
                            ? fmt::format("accuracy {}", format_value(objective, values[i].of(objective)))
                            : format_value(objective, values[i].of(objective)));
    figure.points.push_back({.x = x.factor * values[i].of(question.pareto[0]),
                             .y = y.factor * values[i].of(question.pareto[1]),
                             .name = label_of(answer, answer.front[i]),
                             .values = fmt::format("{}", fmt::join(numbers, ", ")),
                             .shade = shade_of(question, values, values[i])});
  }
  std::stable_sort(figure.points.begin(), figure.points.end(),
                   [](const report::FrontPoint& left, const report::FrontPoint& right) { return left.x < right.x; });
  return figure;
}

Result<std::filesystem::path> made_folder(const std::string& folder) {
  std::error_code failed;
  std::filesystem::create_directories(folder, failed);
  if (failed)
    return Error{ErrorCode::kInvalidArgument, fmt::format("--out: cannot create the folder '{}': {}", folder, failed.message())};
  return std::filesystem::path(folder);
}

report::SiteFigure site_of(const PlanAnswer& answer) {
  return answer.is_of_table() ? site_figure(answer.table, answer.walk->walk)
                              : site_figure(answer.cluster, answer.profile(), answer.plan, answer.estimate);
}

Shares shares_of(const PlanAnswer& answer, const Candidate& one) {
  // The times of its nodes and links overlap.
  if (one.plan.tiling)
    return {{{"source and busiest node compute", one.estimate.compute.count(), false},
             {"transfer of the parts", one.estimate.transfer.count(), true}}};
  const bool is_energy = answer.question.objective == Objective::kEnergy;
  if (answer.is_of_table())
    return is_energy ? energy_shares(answer.table, one.walk->walk) : time_shares(answer.table, one.walk->walk);
  return is_energy ? energy_shares(answer.cluster, one.estimate) : time_shares(answer.cluster, one.estimate);
}

// Where the time (or energy) of the plan goes beside the others'.
report::BarsFigure bars_of(const PlanAnswer& answer) {
  std::vector<BarOf> bars;
  std::vector<const Candidate*> drawn;
  bool has_chosen = false;
  for (const Candidate& one : answer.candidates) {
    // The best along a route is often one of the others.
    const bool is_known = std::any_of(drawn.begin(), drawn.end(), [&](const Candidate* other) {
      return other->plan.route == one.plan.route && other->plan.segments == one.plan.segments &&
             other->plan.exit == one.plan.exit && other->plan.variant == one.plan.variant &&
             other->plan.codecs == one.plan.codecs && (!one.walk || other->walk->walk == one.walk->walk);
    });
    if (is_known || !is_worth_listing(answer, one)) continue;
    drawn.push_back(&one);
    const bool has_name = answer.is_of_table() && !answer.is_placement;
    bars.push_back(
        {(has_name ? one.name + ": " : "") + label_of(answer, one), shares_of(answer, one), one.ruled_out, one.is_chosen});
    has_chosen = has_chosen || one.is_chosen;
  }
  if (!has_chosen)
    bars.push_back({answer.is_of_table() ? answer.where : label_of(answer, answer), shares_of(answer, answer), "", true});
  return bars_figure(answer.question.objective, std::move(bars));
}

// The chosen plan if its first cut leads away from the source, or else the best split; null where there is none.
const Plan* split_to_show(const PlanAnswer& answer) {
  if (answer.is_of_table()) return nullptr;
  const Plan& plan = answer.plan;
  if (answer.splits() && network_node(answer.profile_of(plan), plan).empty() &&
      std::ranges::find(plan.route, plan.segments[1].node) - plan.route.begin() > plan.segments[0].at)
    return &plan;
  const Candidate* split = best_split_of(answer);
  return split != nullptr ? &split->plan : nullptr;
}

}  // namespace

void add_site(const PlanAnswer& answer, report::Page& page) {
  page.heading("Placement");
  report::SiteFigure site = site_of(answer);
  site.height = 240;
  page.figure(render(site), "Nodes with their layers, links with their traffic");
}

void add_comparison(const PlanAnswer& answer, report::Page& page) {
  report::BarsFigure bars = bars_of(answer);
  if (bars.bars.size() > 1) {
    page.heading("Alternatives");
    bars.height = 0;
    page.figure(render(bars), "Breakdown of each plan; hatched parts are network transfers");
  }
  if (!answer.given.empty()) page.heading("Your plans");
  page.list(compared_lines(answer));
  const std::vector<std::string> changes = changes_of(answer);
  if (!changes.empty()) page.heading("What would change the plan");
  page.list(changes);
}

Status add_cut_costs(const PlanAnswer& answer, report::Page& page) {
  const Plan* split = split_to_show(answer);
  if (split == nullptr) return {};
  TIDELINE_TRY(const std::vector<MovedCut> cuts, cut_costs(answer.request(CancelToken::none()), *split));
  std::optional<BarOf> winner;
  if (split != &answer.plan)
    winner = {label_of(answer, answer),
              answer.plan.tiling ? shares_of(answer, answer) : time_shares(answer.cluster, answer.estimate), "", true};
  if (!cuts.empty()) page.heading("Cost of each cut");
  for (const MovedCut& cut : cuts) {
    if (cut.costs.size() > 1)
      page.figure(render(cuts_chart(answer.cluster, cut, winner)), "Sizes are before any codec; pale bars break a limit");
    page.table(cuts_table(cut));
  }
  return {};
}

Status write_plan_files(const Context& context, const QuestionArguments& arguments, const PlanAnswer& answer) {
  if (!arguments.out.empty()) {
    TIDELINE_TRY(const std::filesystem::path path, made_folder(arguments.out));
    TIDELINE_CHECK_OK(write_file_atomic((path / "site.svg").string(), render(site_of(answer))));
    TIDELINE_CHECK_OK(write_file_atomic((path / "bars.svg").string(), render(bars_of(answer))));
    if (!context.quiet) fmt::print(stderr, "wrote site.svg and bars.svg to {}\n", arguments.out);
  }
  if (arguments.report.empty()) return {};
  report::Page page(answer.is_of_table() ? "Where the operations should run"
                                         : fmt::format("Where {} should run", answer.profile().model_name));
  page.lead(verdict_of(answer));
  if (const std::string slower = slower_text(answer); !slower.empty()) page.paragraph(slower);
  add_comparison(answer, page);
  add_site(answer, page);
  TIDELINE_CHECK_OK(add_cut_costs(answer, page));
  return write_page(context, arguments.report, std::move(page));
}

Status write_front_files(const Context& context, const QuestionArguments& arguments, const PlanAnswer& answer,
                         const std::string& json, const report::Table& table) {
  if (arguments.out.empty() && arguments.report.empty()) return {};
  const std::string svg = render(figure_of(answer));
  if (!arguments.out.empty()) {
    TIDELINE_TRY(const std::filesystem::path path, made_folder(arguments.out));
    TIDELINE_CHECK_OK(write_file_atomic((path / "front.csv").string(), table.csv()));
    TIDELINE_CHECK_OK(write_file_atomic((path / "front.json").string(), json + "\n"));
    TIDELINE_CHECK_OK(write_file_atomic((path / "front.svg").string(), svg));
    if (!context.quiet) fmt::print(stderr, "wrote front.csv, front.json and front.svg to {}\n", arguments.out);
  }
  if (arguments.report.empty()) return {};
  report::Page page("Pareto-optimal plans");
  page.figure(svg, "Each point is a plan");
  page.table(table);
  return write_page(context, arguments.report, std::move(page));
}

}  // namespace tideline::app
