#include "control/api/task_events.h"

#include <filesystem>
#include <utility>

#include <fmt/format.h>

#include "core/base/name.h"
#include "models/model/trackable.h"
#include "models/output/class_advice.h"

namespace tideline {

std::string task_name_of(const std::string& model) {
  std::string name = std::filesystem::path(model).stem().string().substr(0, 63);
  for (char& each : name)
    if (!is_name("a" + std::string(1, each))) each = '_';
  return is_name(name) ? name : "run";
}

Result<std::unique_ptr<EventPublisher>> open_task_publisher(std::vector<answers::AnswerSink> sinks, const std::string& model) {
  if (sinks.empty()) return std::unique_ptr<EventPublisher>();
  return EventPublisher::open(std::move(sinks), task_name_of(model) + ".answers");
}

Result<EventSource> event_source_of(const Task& task, const EventPublisher* publisher) {
  EventSource events{
      .task = task_name_of(task.spec.inputs.model.model),
      .source = task.cluster.nodes.empty() ? "local" : task.cluster.nodes[static_cast<std::size_t>(task.cluster.source)].name,
      .signature = signature_of(task.loaded),
      .is_camera = task.live != nullptr};
  if (publisher == nullptr) return events;
  events.sinks = publisher->sinks();
  TIDELINE_TRY(events.zones, parse_zone_options(task.spec.zones));
  bool needs_boxes = !events.zones.empty();
  for (const answers::AnswerSink& sink : events.sinks) {
    needs_boxes = needs_boxes || sink.filter.needs_tracking();
    TIDELINE_CHECK_OK(check_zone_names(sink.filter.zones, events.zones));
    TIDELINE_CHECK_OK(check_sink_class_names(sink.filter.classes, events.signature.steps, class_names(events.signature)));
  }
  const std::string_view why = why_untrackable(task.loaded.chain.input, task.loaded.chain.output_steps);
  if (!needs_boxes || why.empty()) return events;
  return Error{ErrorCode::kInvalidArgument, fmt::format("--zone, `zones` and `visits` need boxes, but the model {}", why)};
}

}  // namespace tideline
