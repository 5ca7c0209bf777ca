#include "control/tasks/answer_teller.h"

#include <algorithm>
#include <utility>

#include "core/platform/wall_time.h"

namespace tideline::fleet {

namespace {

// Of a node's own camera nothing but the size of its pictures comes here, unless a place wants them.
bool has_whole_pictures(const FleetTask& task) {
  const auto wants_pictures = [](const answers::AnswerSink& place) { return place.wants_pictures(); };
  return task.frames.kind != FrameOrigin::Kind::kCamera || std::any_of(task.answers.begin(), task.answers.end(), wants_pictures);
}

std::vector<answers::Route> routes_of(const Fleet& fleet, const std::vector<answers::AnswerSink>& sinks) {
  const auto index_of = [&](const answers::AnswerSink& sink) {
    return static_cast<std::size_t>(std::find(sinks.begin(), sinks.end(), sink) - sinks.begin());
  };
  std::vector<answers::Route> routes;
  for (const answers::AnswerSink& sink : fleet.answers) routes.push_back({.sink = index_of(sink)});
  for (const FleetTask& task : fleet.tasks)
    for (const FleetSource& source : task.sources)
      for (const answers::AnswerSink& sink : task.answers)
        routes.push_back({.sink = index_of(sink),
                          .task = task.name,
                          .source = fleet.cluster.nodes[source.node].name,
                          .period_ms = static_cast<std::int64_t>(1e3 / (task.rate_hz * source.share))});
  return routes;
}

}  // namespace

Result<std::shared_ptr<AnswerTeller>> AnswerTeller::open(const Fleet& fleet, const std::string& store,
                                                         std::shared_ptr<AnswerWatcher> watcher, bool is_same_file) {
  std::vector<answers::AnswerSink> places;
  const auto add = [&](const std::vector<answers::AnswerSink>& sinks) {
    for (const answers::AnswerSink& sink : sinks)
      if (std::find(places.begin(), places.end(), sink) == places.end()) places.push_back(sink);
  };
  add(fleet.answers);
  for (const FleetTask& task : fleet.tasks) add(task.answers);
  if (!places.empty() && fleet.cluster.result_to == "nowhere")
    return Error{
        ErrorCode::kInvalidArgument,
        "[fleet] `answers` lists sinks, but `result_to: nowhere` in the cluster file discards results: remove one of the two"};
  std::shared_ptr<AnswerTeller> teller(new AnswerTeller);
  for (const Node& node : fleet.cluster.nodes) teller->nodes_.push_back(node.name);
  teller->watcher_ = std::move(watcher);
  // Also without any sink: the spools of earlier ones are reported.
  const answers::OutletOptions options{
      .is_site = true, .folder = fleet.folder, .routes = routes_of(fleet, places), .is_same_config = is_same_file};
  TIDELINE_TRY(teller->teller_, EventTeller::open(std::move(places), store, options));
  return teller;
}

void AnswerTeller::tell(const FleetTask& task, std::size_t source, const LoadedModel& loaded, const std::vector<Tensor>& inputs,
                        const RunAnswer& answer, std::uint64_t number, Millis latency, std::int64_t taken_ms,
                        const std::string& id, std::vector<AnswerSeen::Missing> missing, bool has_picture) {
  const AnswerSeen seen{.task = task.name,
                        .source = nodes_[task.sources[source].node],
                        .number = number,
                        .latency = latency,
                        .taken_ms = taken_ms,
                        .id = id,
                        .missing = std::move(missing),
                        .has_picture = has_picture};
  // Answers that another node keeps, and nobody here has fetched, cannot be shown.
  if (watcher_ && !answer.outputs.empty() && watcher_->wants(seen.task, seen.source)) {
    AnswerSeen shown = seen;
    if (shown.taken_ms == 0) shown.taken_ms = wall_ms() - static_cast<std::int64_t>(latency.count());
    watcher_->see(event_of(shown, loaded, inputs, answer, has_whole_pictures(task)));
  }
  teller_->tell(seen, loaded, inputs, answer, task.answers);
}

}  // namespace tideline::fleet
