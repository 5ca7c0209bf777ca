#include "fleet_run_page.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "cli/page_file.h"
#include "fleet/fleet_print.h"
#include "planning/explain/plan_figures.h"

namespace tideline::app {
namespace {

constexpr std::size_t kTasksDrawn = 30;
constexpr double kShareDrawn = 200;  // percent of the deadline

std::string count_text(std::size_t count, std::string_view what) {
  return fmt::format("{} {}{}", count, what, count == 1 ? "" : "s");
}

report::SiteFigure load_figure(const TrialReport& facts) {
  const Cluster& cluster = facts.fleet.cluster;
  report::SiteFigure figure = site_frame(cluster);
  figure.title = "Usage of nodes and links";
  figure.subtitle = "uplinks";
  figure.height = 240;
  // There are many sources: devices stand first, and clouds last.
  for (std::size_t i = 0; i < cluster.nodes.size(); ++i)
    figure.nodes[i].column = static_cast<std::uint32_t>(cluster.nodes[i].tier);
  std::vector<std::size_t> tasks(cluster.nodes.size());
  for (const fleet::FleetTaskPlan& task : facts.plan.tasks)
    for (const std::size_t node : task.nodes) tasks[node] += task.admitted ? 1 : 0;
  for (std::size_t i = 0; i < tasks.size(); ++i) {
    if (tasks[i] == 0) continue;
    figure.nodes[i].runs = true;
    figure.nodes[i].lines.push_back(count_text(tasks[i], "task"));
  }
  for (std::size_t r = 0; r < facts.plan.resources.size(); ++r) {
    const fleet::FleetResource& resource = facts.plan.resources[r];
    const fleet::ResourceUse& use = facts.run.resources[r];
    // A link stretched in time carries so much less per second.
    if (resource.is_link) {
      figure.links[resource.index].lines = {
          fmt::format("{:.3g} of {:.3g} Mbit/s", use.mbit_s * facts.time_scale, resource.capacity * facts.time_scale)};
      figure.links[resource.index].carries = use.mbit_s > 0;
    } else {
      figure.nodes[resource.index].lines.push_back(fmt::format("{:.2f} of {:.3g} cores", use.cores, resource.capacity));
    }
  }
  return figure;
}

report::BarChart latency_chart(const TrialReport& facts) {
  report::BarChart chart{.title = "Latency of each task, as a share of its deadline",
                         .subtitle = "predicted, without queueing",
                         .series = {{"predicted", {}}, {"measured, median", {}}, {"measured, p95", {}}},
                         .y = {.label = "latency / deadline (%)", .min = 0, .max = 100},
                         .width = 1280};
  std::size_t left_out = 0;
  bool is_cut = false;
  for (std::size_t j = 0; j < facts.plan.tasks.size(); ++j) {
    if (!facts.plan.tasks[j].admitted) continue;
    if (chart.categories.size() == kTasksDrawn) {
      ++left_out;
      continue;
    }
    const fleet::TaskFigures& seen = facts.run.tasks[j].figures;
    const double predicted = facts.plan.tasks[j].predicted ? facts.plan.tasks[j].predicted->count() : 0;
    chart.categories.push_back(facts.fleet.tasks[j].name);
    std::size_t series = 0;
    for (const double ms : {predicted, seen.median_ms, seen.p95_ms}) {
      const double share = 100 * ms / facts.fleet.tasks[j].deadline.count();
      if (share > 100) chart.y.max = kShareDrawn;
      is_cut = is_cut || share > kShareDrawn;
      chart.series[series++].values.push_back(std::min(share, kShareDrawn));
    }
  }
  chart.values_shown = chart.categories.size() <= 12 && !is_cut;
  if (is_cut) chart.note = "Bars are clipped at twice the deadline. ";
  if (left_out > 0) chart.note += fmt::format("{} more in the table.", count_text(left_out, "task"));
  return chart;
}

report::Table fleet_table(const TrialReport& facts) {
  std::vector<report::Table::Column> columns{{"task", "task", report::Table::kLeft},
                                             {"placement", "cut", report::Table::kLeft},
                                             {"requests", "requests"},
                                             {"late", "late"},
                                             {"dropped", "dropped"},
                                             {"predicted", "predicted_ms"},
                                             {"median", "median_ms"},
                                             {"p95", "p95_ms"},
                                             {"p99", "p99_ms"},
                                             {"deadline", "deadline_ms"}};
  if (!facts.simulated.empty()) columns.push_back({"simulated", "simulated_ms"});
  if (facts.is_verified) columns.push_back({"verified", "verified"});
  report::Table table(std::move(columns));
  const auto time = [&](double ms) {
    return report::Table::Cell(format_millis(Millis(ms / facts.time_scale)), ms / facts.time_scale);
  };
  for (std::size_t j = 0; j < facts.plan.tasks.size(); ++j) {
    const fleet::FleetTaskPlan& task = facts.plan.tasks[j];
    const std::string& name = facts.fleet.tasks[j].name;
    if (!task.admitted) {
      table.add_note(fmt::format("{} was refused: {}", name, task.why));
      continue;
    }
    const fleet::TaskFigures& seen = facts.run.tasks[j].figures;
    std::vector<report::Table::Cell> cells{name,
                                           placement_cell(task.cut, tiles_of(task)),
                                           seen.requests,
                                           seen.late,
                                           seen.dropped,
                                           task.predicted ? time(task.predicted->count()) : report::Table::Cell(""),
                                           time(seen.median_ms),
                                           time(seen.p95_ms),
                                           time(seen.p99_ms),
                                           time(facts.fleet.tasks[j].deadline.count())};
    if (!facts.simulated.empty())
      cells.push_back(!is_simulated(facts.fleet.tasks[j], task) ? report::Table::Cell(std::string("-"))
                                                                : time(facts.simulated[j].median_ms));
    if (facts.is_verified) cells.emplace_back(facts.run.tasks[j].verified ? "yes" : "NO");
    table.add(std::move(cells));
  }
  return table;
}

}  // namespace

Status write_fleet_page(const Context& context, const std::string& file, const std::string& of, const TrialReport& facts) {
  if (file.empty()) return {};
  report::Page page(fmt::format("A run of {}", std::filesystem::path(of).filename().string()));
  page.lead(fmt::format("{} of {} were admitted, and {} of them were on time.", facts.plan.admitted(),
                        count_text(facts.plan.tasks.size(), "task"), facts.run.on_time));
  page.paragraph(fmt::format("On time: at most 1 % of the requests late or dropped, in {:.0f} s. Planned by {}, {} model.",
                             facts.run.seconds, facts.plan.policy, to_string(facts.plan.model)));
  if (facts.time_scale != 1)
    page.paragraph(fmt::format("Time was scaled by {:g}; the figures are converted back to unscaled time.", facts.time_scale));
  page.heading("Resource usage");
  page.figure(render(load_figure(facts)));
  page.heading("Predicted and measured");
  if (facts.plan.admitted() > 0) page.figure(render(latency_chart(facts)));
  page.table(fleet_table(facts));
  for (std::size_t j = 0; j < facts.plan.tasks.size(); ++j)
    if (const auto& failure = facts.run.tasks[j].first_failure)
      page.paragraph(fmt::format("First failure of {}: {}", facts.fleet.tasks[j].name, failure->message));
  for (const std::string& line : notes_of(facts).lines()) page.paragraph("Note: " + line);
  return write_page(context, file, std::move(page));
}

}  // namespace tideline::app
