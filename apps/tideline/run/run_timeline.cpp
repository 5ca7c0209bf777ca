#include "run_timeline.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/statistics.h"
#include "core/report/timeline_figure.h"
#include "planning/choose/layer_text.h"

namespace tideline::app {
namespace {

using report::TimelineFigure;

// A pause is an outage if it is longer than this, and than so many usual gaps between results.
constexpr Millis kOutageMin{1000};
constexpr double kOutageGaps = 5;

double timeline_seconds(Millis time) { return time.count() / 1e3; }

// The run itself is the first.
std::vector<Timeline> timelines_of(const RunReport& report, const Replay& replay) {
  std::vector<Timeline> all{{.name = report.adaptation ? "adaptive" : "this run"}};
  all[0].append(report, Millis(0));
  all.insert(all.end(), replay.compared.begin(), replay.compared.end());
  return all;
}

Millis timeline_end(const RunReport& report, const Replay& replay) {
  const Millis last(*std::ranges::max_element(report.finished_ms));
  const bool is_cut_short = replay.compared.empty() && report.ended && report.ended->code == ErrorCode::kCancelled;
  return report.settings.requests > 0 || is_cut_short ? last : std::max(last, report.settings.duration);
}

// Times without a result, other than the wait for a request that then succeeds.
std::vector<TimelineFigure::Span> outages_of(const Timeline& run, Millis end) {
  std::vector<double> gaps;
  for (std::size_t i = 1; i < run.entries.size(); ++i) gaps.push_back((run.entries[i].at - run.entries[i - 1].at).count());
  const Millis least = std::max(kOutageMin, Millis(gaps.empty() ? 0 : kOutageGaps * median(gaps)));
  std::vector<TimelineFigure::Span> outages;
  Millis previous{0};
  const auto add = [&](Millis next, Millis latency) {
    if (next - latency - previous > least) outages.push_back({timeline_seconds(previous), timeline_seconds(next), "no results"});
    previous = next;
  };
  for (const Timeline::Entry& entry : run.entries) add(entry.at, entry.latency);
  add(end, Millis(0));
  return outages;
}

double outage_seconds(const Timeline& run, Millis end) {
  double sum = 0;
  for (const TimelineFigure::Span& span : outages_of(run, end)) sum += span.to - span.from;
  return sum;
}

std::vector<double> timeline_latencies(const Timeline& run) {
  std::vector<double> values;
  values.reserve(run.entries.size());
  for (const Timeline::Entry& entry : run.entries) values.push_back(entry.latency.count());
  return values;
}

std::uint64_t results_on_time(const Timeline& run, double deadline_ms) {
  if (run.entries.empty()) return 0;
  const auto sampled =
      std::ranges::count_if(run.entries, [&](const auto& entry) { return entry.latency.count() <= deadline_ms; });
  return run.results * static_cast<std::uint64_t>(sampled) / run.entries.size();
}

std::string deadline_verdict(const RunReport& report, const Replay& replay) {
  if (!replay.deadline_ms) return {};
  std::vector<std::string> counts;
  for (const Timeline& run : timelines_of(report, replay))
    counts.push_back(fmt::format("{} ({})", results_on_time(run, *replay.deadline_ms), run.name));
  return fmt::format("Results within {}: {}. ", format_millis(Millis(*replay.deadline_ms)), fmt::join(counts, ", "));
}

std::string trace_event_text(const TraceEvent& event, const Cluster& cluster) {
  const auto name = [&](auto node) { return cluster.nodes[static_cast<std::size_t>(node)].name; };
  std::vector<std::string> changes;
  if (event.bytes_per_s) changes.push_back(format_bandwidth(*event.bytes_per_s));
  if (event.rtt) changes.push_back(fmt::format("rtt {:g} ms", event.rtt->count()));
  if (event.state)
    changes.emplace_back(event.state == NodeState::kUp ? "is back" : event.state == NodeState::kDown ? "dies" : "freezes");
  if (event.load) changes.push_back(*event.load == 1 ? "at full speed" : fmt::format("{:g} times slower", *event.load));
  if (!event.is_link) return fmt::format("{} {}", name(event.index), fmt::join(changes, ", "));
  const Link& link = cluster.links[event.index];
  return fmt::format("link {} to {}: {}", name(link.from), name(link.to), fmt::join(changes, ", "));
}

std::vector<report::LineChart::Mark> trace_marks(const std::vector<TraceEvent>& trace, const Cluster& cluster, Millis end) {
  std::vector<report::LineChart::Mark> marks;
  for (const TraceEvent& event : trace) {
    if (event.at >= end) break;
    if (marks.empty() || marks.back().x != timeline_seconds(event.at)) marks.push_back({timeline_seconds(event.at), ""});
    marks.back().text += (marks.back().text.empty() ? "" : "; ") + trace_event_text(event, cluster);
  }
  return marks;
}

// One span for each segment of a plan, for as long as consecutive results came from that plan.
std::vector<TimelineFigure::Lane> placement_lanes(const RunReport& report, const Cluster& cluster) {
  std::vector<TimelineFigure::Lane> lanes;
  lanes.reserve(cluster.nodes.size());
  for (const Node& node : cluster.nodes) lanes.push_back({.name = node.name});
  for (std::size_t first = 0, last = 0; first < report.answers.size(); first = ++last) {
    const std::uint32_t id = report.answers[first].plan;
    while (last + 1 < report.answers.size() && report.answers[last + 1].plan == id) ++last;
    const auto plan = report.plans.find(id);
    if (plan == report.plans.end()) continue;
    const double from = (report.finished_ms[first] - report.answers[first].latency.count()) / 1e3;
    for (const PlanSegment& segment : plan->second.segments) {
      const bool is_whole = plan->second.segments.size() == 1 && !plan->second.tiling;
      std::string label = is_whole ? "all layers" : layer_range(report.outlines.at(id), segment.first_block, segment.last_block);
      const std::vector<std::string>& codecs = plan->second.codecs;
      if (segment.at < codecs.size() && codecs[segment.at] != "raw") label += ", " + codecs[segment.at];
      lanes.at(node_index(cluster, segment.node)).spans.push_back({from, report.finished_ms[last] / 1e3, std::move(label)});
    }
  }
  return lanes;
}

std::string timeline_verdict(const RunReport& report, const Replay& replay) {
  const auto counted = [](std::uint64_t count, std::string_view what) {
    return fmt::format("{} {}{}", count, what, count == 1 ? "" : "s");
  };
  std::string text =
      fmt::format("{} in {:.0f} s", counted(report.answered, "result"), timeline_seconds(timeline_end(report, replay)));
  if (report.adaptation)
    text = fmt::format("Tideline changed the placement {} and delivered {}; {} failed",
                       counted(report.adaptation->switches.size(), "time"), text,
                       report.failed == 0 ? "no request" : counted(report.failed, "request"));
  text +=
      fmt::format(". The median latency was {}.", format_millis(Millis(median(timeline_latencies(timelines_of(report, {})[0])))));
  for (const Timeline& other : replay.compared) {
    const double outage = outage_seconds(other, timeline_end(report, replay));
    std::vector<std::string> facts;
    if (!other.entries.empty()) facts.push_back("the median was " + format_millis(Millis(median(timeline_latencies(other)))));
    if (outage > 0) facts.push_back(fmt::format("there were no results for {:.1f} s", outage));
    if (facts.empty()) facts.emplace_back("there were no results");
    text += fmt::format(" With {}, {}.", other.name, fmt::join(facts, ", but "));
  }
  return text;
}

}  // namespace

void Timeline::append(const RunReport& report, Millis start) {
  for (std::size_t i = 0; i < report.answers.size(); ++i)
    entries.push_back({start + Millis(report.finished_ms[i]), report.answers[i].latency});
  std::ranges::stable_sort(entries, {}, &Entry::at);
  results += report.answered;
}

nlohmann::json timeline_json(const RunReport& report, const Replay& replay) {
  nlohmann::json json{{"compared", nlohmann::json::array()}};
  for (const Timeline& run : timelines_of(report, replay)) {
    nlohmann::json entries = nlohmann::json::array();
    for (const Timeline::Entry& entry : run.entries)
      entries.push_back({{"at_ms", entry.at.count()}, {"latency_ms", entry.latency.count()}});
    if (json.contains("timeline"))
      json["compared"].push_back({{"plan", run.name}, {"requests", run.results}, {"timeline", std::move(entries)}});
    else
      json["timeline"] = std::move(entries);
  }
  return json;
}

report::Table comparison_table(const RunReport& report, const Replay& replay) {
  std::vector<report::Table::Column> columns({{"plan", "plan", report::Table::kLeft},
                                              {"results", "requests"},
                                              {"median latency", "median_ms"},
                                              {"p99", "p99_ms"},
                                              {"time without results", "outage_s"}});
  if (replay.deadline_ms) columns.push_back({"within " + format_millis(Millis(*replay.deadline_ms)), "on_time"});
  report::Table table(std::move(columns));
  for (const Timeline& run : timelines_of(report, replay)) {
    const std::vector<double> values = timeline_latencies(run);
    const Percentiles latency = values.empty() ? Percentiles{} : percentiles(values);
    const auto time = [&](double ms) { return values.empty() ? std::string() : format_millis(Millis(ms)); };
    const double outage = outage_seconds(run, timeline_end(report, replay));
    std::vector<report::Table::Cell> row{run.name, run.results, time(latency.median), time(latency.p99),
                                         fmt::format("{:.1f} s", outage)};
    if (replay.deadline_ms) row.emplace_back(results_on_time(run, *replay.deadline_ms));
    table.add(std::move(row));
  }
  return table;
}

void add_timeline(const RunReport& report, const Replay& replay, const Cluster& cluster, report::Page& page) {
  const Millis end = timeline_end(report, replay);
  TimelineFigure figure{.title = "Placement and latency over time",
                        .duration = timeline_seconds(end),
                        .events = trace_marks(replay.trace, cluster, end),
                        .lanes = placement_lanes(report, cluster)};
  for (const Timeline& run : timelines_of(report, replay)) {
    figure.series.push_back({.name = run.name, .outages = outages_of(run, end)});
    for (const Timeline::Entry& entry : run.entries)
      figure.series.back().latencies_ms.push_back({timeline_seconds(entry.at), entry.latency.count()});
  }
  page.lead(deadline_verdict(report, replay) + timeline_verdict(report, replay));
  page.figure(render(figure), replay.compared.empty()
                                  ? "The measured latency of each result, at the time of its arrival."
                                  : "All lines are measured. Each fixed plan ran separately under the same events, and was "
                                    "redeployed as soon as possible after a failure.");
  page.table(comparison_table(report, replay));
  if (!report.adaptation || report.adaptation->switches.empty()) return;
  page.heading("Why the placement changed");
  report::Table table({{"time", "at_s"}, {"new plan", "to", report::Table::kLeft}, {"reason", "why", report::Table::kLeft}});
  for (const adapt::Switch& one : report.adaptation->switches)
    table.add({fmt::format("{:.1f} s", timeline_seconds(one.at)), one.to, one.why});
  page.table(table);
}

}  // namespace tideline::app
