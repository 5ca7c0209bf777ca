#include "control/tasks/fleet_events.h"

#include <algorithm>
#include <utility>

namespace tideline::fleet {

namespace {

// A sink waits three periods for an event, and must not give up on readings before their `timeout`.
std::int64_t longest_period_ms(const FleetTask& task, const FleetSource& source) {
  const auto period_ms = static_cast<std::int64_t>(1e3 / (task.rate_hz * source.share));
  if (!task.frames.has_readings()) return period_ms;
  return std::max<std::int64_t>(period_ms, task.frames.readings.timeout.count() / 3);
}

std::vector<answers::Route> routes_of(const Fleet& fleet, const std::vector<answers::AnswerSink>& sinks) {
  const auto index_of = [&](const answers::AnswerSink& sink) {
    return static_cast<std::size_t>(std::find(sinks.begin(), sinks.end(), sink) - sinks.begin());
  };
  std::vector<answers::Route> routes;
  for (std::size_t i = 0; i < fleet.answers.size(); ++i)
    if (fleet.sink_scopes.empty() || fleet.sink_scopes[i].names.empty()) routes.push_back({.sink = index_of(fleet.answers[i])});
  for (const FleetTask& task : fleet.tasks)
    for (const FleetSource& source : task.sources)
      for (const answers::AnswerSink& sink : task.answers)
        routes.push_back({.sink = index_of(sink),
                          .task = task.name,
                          .source = fleet.cluster.nodes[source.node].name,
                          .period_ms = longest_period_ms(task, source),
                          .is_numeric = fleet.models[task.model].features.has(Feature::kNumericResult),
                          .has_zones = !task.zones.empty()});
  return routes;
}

Status check_results_reach_sinks(const Fleet& fleet) {
  if (fleet.cluster.result_to != "nowhere" || sinks_of(fleet).empty()) return {};
  return Error{ErrorCode::kInvalidArgument,
               "`events` lists sinks, but `result_to: nowhere` in the cluster file discards results: remove one of the two"};
}

answers::OutletOptions outlet_options(const Fleet& fleet, const std::vector<answers::AnswerSink>& sinks,
                                      answers::OutletOptions options) {
  options.is_site = true;
  options.folder = fleet.folder;
  options.routes = routes_of(fleet, sinks);
  return options;
}

}  // namespace

Status check_sinks(const Fleet& fleet, const Fleet& before) {
  TIDELINE_CHECK_OK(check_results_reach_sinks(fleet));
  const std::vector<answers::AnswerSink> all = sinks_of(fleet);
  // No spool is opened, so any path serves as their prefix.
  return answers::Outlet::check(all, fleet.cluster_file, outlet_options(fleet, all, {}), sinks_of(before));
}

Status reconfigure_publisher(EventPublisher& publisher, const Fleet& fleet, const std::vector<FleetTask>& tasks) {
  TIDELINE_CHECK_OK(check_results_reach_sinks(fleet));
  EventPublisher::SinksByTask by_task;
  for (const FleetTask& task : tasks) by_task[task.name] = task.answers.items();
  const std::vector<answers::AnswerSink> all = sinks_of(fleet);
  TIDELINE_CHECK_OK(publisher.reconfigure(all, outlet_options(fleet, all, {}), by_task));
  std::map<std::string, std::vector<Zone>> zones;
  for (const FleetTask& task : tasks) zones[task.name] = task.zones.items();
  publisher.set_zones(std::move(zones));
  return {};
}

Result<std::shared_ptr<EventPublisher>> open_publisher(const Fleet& fleet, const std::string& store,
                                                       std::shared_ptr<EventWatcher> watcher, answers::OutletOptions options) {
  TIDELINE_CHECK_OK(check_results_reach_sinks(fleet));
  std::vector<answers::AnswerSink> all = sinks_of(fleet);
  // Also without any sink: the spools of earlier ones are reported.
  options = outlet_options(fleet, all, std::move(options));
  TIDELINE_TRY(auto publisher, EventPublisher::open(std::move(all), store, options, std::move(watcher)));
  return std::shared_ptr<EventPublisher>(std::move(publisher));
}

EventSource event_source_of(const FleetTask& task, std::string node, ModelSignature signature, bool has_whole_frames) {
  using enum FrameOrigin::Kind;
  const FrameOrigin::Kind kind = task.frames.kind;
  return {.task = task.name,
          .source = std::move(node),
          .signature = std::move(signature),
          .sinks = task.answers.items(),
          .has_whole_frames = has_whole_frames,
          .zones = task.zones.items(),
          .is_camera = kind == kAddress || kind == kCamera || kind == kCommand,
          .classes = task.classes.items()};
}

}  // namespace tideline::fleet
