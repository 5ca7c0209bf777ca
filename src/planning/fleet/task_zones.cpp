#include "planning/fleet/task_zones.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline::fleet {
namespace {

bool uses_fleet_sinks(const Fleet& fleet, const FleetTask& task) {
  if (task.node_sinks != fleet.node_sinks) return false;
  const SharedList<answers::AnswerSink> of_fleet = inherited_sinks(fleet, task.name);
  if (task.answers == of_fleet) return true;
  // A task without images inherits them without their pictures.
  std::vector<answers::AnswerSink> inherited = of_fleet.items();
  std::erase_if(inherited, [](const answers::AnswerSink& sink) { return sink.kind == answers::AnswerSink::Kind::kPictures; });
  for (answers::AnswerSink& sink : inherited) sink.picture = false;
  const bool has_images = !task.frames.has_readings() && !fleet.models[task.model].features.has(Feature::kSound);
  return !has_images && task.answers.items() == inherited;
}

template <class Owner>
std::vector<const answers::AnswerFilter*> tracking_filters(const Owner& owner) {
  std::vector<const answers::AnswerFilter*> filters;
  for (const answers::AnswerSink& sink : owner.answers) filters.push_back(&sink.filter);
  for (const answers::NodeSink& sink : owner.node_sinks) filters.push_back(&sink.filter);
  std::erase_if(filters, [](const answers::AnswerFilter* filter) { return !filter->needs_tracking(); });
  return filters;
}

Status check_boxes(const Fleet& fleet, const FleetTask& task) {
  const FleetModel& model = fleet.models[task.model];
  if (model.untrackable.empty()) return {};
  return Error{ErrorCode::kInvalidArgument, fmt::format("task '{}': `zones` and `visits` need boxes, but the model '{}' {}",
                                                        task.name, model.name, model.untrackable)};
}

}  // namespace

Status check_task_zones(const Fleet& fleet, std::span<const FleetTask> tasks) {
  for (const FleetTask& task : tasks) {
    if (!task.zones.empty()) TIDELINE_CHECK_OK(check_boxes(fleet, task));
    if (uses_fleet_sinks(fleet, task)) continue;
    for (const answers::AnswerFilter* filter : tracking_filters(task)) {
      TIDELINE_CHECK_OK(check_boxes(fleet, task));
      if (const Status known = check_zone_names(filter->zones, task.zones.items()); !known)
        return with_context(known.error(), fmt::format("task '{}'", task.name));
    }
  }
  return {};
}

Status check_sink_scopes(const Fleet& fleet) {
  for (const answers::SinkScope& scope : fleet.sink_scopes)
    for (const std::string& name : scope.names)
      if (std::ranges::count(fleet.tasks, name, &FleetTask::name) == 0)
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("a sink names the task '{}', which is not in the file", printable(name))};
  return {};
}

Status check_fleet_zones(const Fleet& fleet) {
  TIDELINE_CHECK_OK(check_task_zones(fleet, fleet.tasks));
  const std::vector<const answers::AnswerFilter*> filters = tracking_filters(fleet);
  if (filters.empty()) return {};
  const FleetTask* without_boxes = nullptr;
  std::vector<Zone> zones;
  for (const FleetTask& task : fleet.tasks) {
    if (!uses_fleet_sinks(fleet, task)) continue;
    if (!fleet.models[task.model].untrackable.empty()) {
      without_boxes = &task;
      continue;
    }
    if (task.zones.empty()) zones.push_back({.name = std::string(kWholeFrameZone)});
    for (const Zone& zone : task.zones) zones.push_back({.name = zone.name});
  }
  // Where no task of the file uses them, they are for submitted tasks.
  if (zones.empty()) return without_boxes != nullptr ? check_boxes(fleet, *without_boxes) : Status();
  for (const answers::AnswerFilter* filter : filters) TIDELINE_CHECK_OK(check_zone_names(filter->zones, zones));
  return {};
}

}  // namespace tideline::fleet
