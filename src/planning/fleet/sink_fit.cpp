#include "planning/fleet/sink_fit.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "models/load/configured.h"
#include "models/model/model_config.h"
#include "models/model/outline.h"

namespace tideline::fleet {
namespace {

// An empty list has all classes, and a number may stand for any label.
bool may_share_class(const std::vector<std::string>& one, const std::vector<std::string>& other) {
  return one.empty() || other.empty() || std::ranges::any_of(one, is_digits) || std::ranges::any_of(other, is_digits) ||
         std::ranges::find_first_of(one, other) != one.end();
}

}  // namespace

std::optional<std::vector<std::string>> configured_classes(const FleetModel& model) {
  const auto configured = configure({.model = model.file, .config = model.config});
  if (!configured) return std::nullopt;
  std::vector<std::string> names = configured->output ? configured->output->labels : std::vector<std::string>();
  for (const ValueSection& value : configured->named_values) names.push_back(value.name);
  if (!names.empty()) return names;
  // Boxes of text have no class, and count as `text`.
  const bool has_classes =
      configured->output && std::ranges::count(configured->output->steps, OutputKind::kTextBoxes, &OutputStep::kind) == 0;
  return has_classes && read_outline(model.file) ? std::optional(names) : std::nullopt;
}

std::string why_sink_is_idle(const Fleet& fleet, const answers::AnswerSink& sink, const FleetTask& task) {
  // Home Assistant gets states whatever the filter.
  if (sink.home_assistant) return {};
  const FleetModel& model = fleet.models[task.model];
  const answers::AnswerFilter& filter = sink.filter;
  if (sink.kind == answers::AnswerSink::Kind::kPictures && (task.frames.has_readings() || model.features.has(Feature::kSound)))
    return "has no images";
  if (filter.needs_tracking() && !model.untrackable.empty()) return "has no boxes for `zones` or `visits`";
  const auto is_defined = [&](const std::string& zone) { return has_zone(task.zones.items(), zone); };
  if (!filter.zones.empty() && std::ranges::none_of(filter.zones, is_defined))
    return fmt::format("has no zone {}", fmt::join(filter.zones, " or "));
  if (!may_share_class(filter.classes, task.classes.items()))
    return fmt::format("reports only {}", fmt::join(task.classes.items(), ", "));
  if (filter.classes.empty()) return {};
  if (const auto names = configured_classes(model);
      names && (names->empty() ? std::ranges::none_of(filter.classes, is_digits) : !may_share_class(filter.classes, *names)))
    return fmt::format("has no class {}", fmt::join(filter.classes, " or "));
  return {};
}

}  // namespace tideline::fleet
