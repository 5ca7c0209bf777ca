#include "train/anomaly/anomaly_page.h"

#include <algorithm>
#include <cmath>

#include <fmt/ranges.h>

namespace tideline::train {
namespace {

// These bound the size of the page.
constexpr std::size_t kChartPointsMax = 500, kChartsMax = 32, kSensorMarksMax = 12;

// The mean, least and greatest value of each group of readings, so that no spike is lost.
report::Line envelope(std::string name, const Column& values) {
  report::Line line{.name = std::move(name), .markers = false};
  const std::size_t size = (values.size() + kChartPointsMax - 1) / kChartPointsMax;
  Column group;
  for (std::size_t first = 0; first < values.size(); first += size) {
    group.clear();
    for (const float value : std::span(values).subspan(first, std::min(size, values.size() - first)))
      if (!std::isnan(value)) group.push_back(value);
    if (group.empty()) continue;
    const Moments moments = moments_of(group);
    const auto x = static_cast<double>(first + 1);
    line.points.push_back({x, moments.mean});
    line.low.push_back({x, moments.min});
    line.high.push_back({x, moments.max});
  }
  return line;
}

report::LineChart empty_chart(const AnomalyPage& about, const FieldColumns& recording, std::string title) {
  report::LineChart chart{.title = std::move(title), .x = {.label = "reading"}, .height = 300};
  if (about.interval_ms > 0) chart.x.label += fmt::format(" (one every {:g} s)", about.interval_ms / 1000);
  if (about.sensors.size() < 2 || about.sensors.size() > kSensorMarksMax) return chart;
  for (const Stretch& stretch : recording.stretches)
    if (stretch.sensor >= chart.marks.size())
      chart.marks.push_back({static_cast<double>(stretch.begin + 1), about.sensors[stretch.sensor]});
  return chart;
}

}  // namespace

FieldSummary summarise_field(const AnomalyModel& model, std::size_t field) {
  const LevelCheck& plain = model.levels[field];
  const auto own_unit = [&](double value) { return value * model.std[field] + model.mean[field]; };
  FieldSummary summary{own_unit(plain.centre - plain.radius), own_unit(plain.centre + plain.radius), {"level"}, plain.is_slow};
  const auto add_if = [&](const char* name, const auto& checks, const auto& is_kind) {
    if (std::ranges::any_of(checks, [&](const auto& check) { return check.field == field && is_kind(check); }))
      summary.checks.emplace_back(name);
  };
  const auto any = [](const auto&) { return true; };
  add_if("modes", model.levels, [](const LevelCheck& check) { return check.is_mode; });
  add_if("relation", model.levels, [](const LevelCheck& check) { return !check.weights.empty(); });
  add_if("variation", model.variations, any);
  add_if("stuck", model.stucks, any);
  return summary;
}

report::Page anomaly_page(const AnomalyPage& about, const AnomalyModel& model, const FieldColumns& recording) {
  const auto limit = [&](const char* name, double y) {
    return report::Line{.name = name,
                        .points = {{1, y}, {static_cast<double>(recording.columns.front().size()), y}},
                        .emphasis = report::Emphasis::kBound};
  };
  report::Page page(about.title);
  page.lead(about.lead);
  page.list(about.notes);
  report::LineChart scores = empty_chart(about, recording, "Anomaly score of the recording");
  scores.y = {.min = 0, .max = 1.2 * std::max(about.threshold, kAnomalyThreshold)};
  scores.lines = {{.name = "score", .points = envelope("", anomaly_scores(model, recording)).high, .markers = false},
                  limit("threshold", about.threshold)};
  page.figure(render(scores), "A score of 1 is the edge of a normal range. A peak that is a known fault widens that range.");
  page.heading("Fields");
  page.paragraph(fmt::format("The limits apply to the average of {} readings.", model.span()));
  const auto range = [](double low, double high) {
    const double size = std::max(std::abs(low), std::abs(high));
    return size >= 1e4 && size < 1e15 ? fmt::format("{:.0f} to {:.0f}", low, high) : fmt::format("{:.5g} to {:.5g}", low, high);
  };
  using report::Table;
  Table table({{"field", "field", Table::kLeft},
               {"recorded", "recorded", Table::kLeft},
               {"normal", "normal", Table::kLeft},
               {"checks", "checks", Table::kLeft}});
  for (std::size_t field = 0; field < about.fields.size(); ++field) {
    const FieldSummary summary = summarise_field(model, field);
    table.add({about.fields[field], range(model.recorded[field].min, model.recorded[field].max), range(summary.low, summary.high),
               fmt::format("{}", fmt::join(summary.checks, ", "))});
  }
  page.table(table);
  for (std::size_t field = 0; field < std::min(about.fields.size(), kChartsMax); ++field) {
    const FieldSummary summary = summarise_field(model, field);
    report::LineChart chart = empty_chart(about, recording, about.fields[field]);
    chart.lines = {envelope("readings", recording.columns[field]), limit("upper limit", summary.high),
                   limit("lower limit", summary.low)};
    page.figure(render(chart));
  }
  if (about.fields.size() > kChartsMax) page.paragraph(fmt::format("Only the first {} fields are plotted.", kChartsMax));
  return page;
}

}  // namespace tideline::train
