#include "control/watch/change_reports.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/watch/stored_site.h"
#include "core/yaml_edit/yaml_edit.h"

namespace tideline::watch {

Result<std::string> with_motion_filter(const std::string& config, const std::string& name, bool has_filter) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(config, name));
  TIDELINE_TRY(YamlMap map, root.map());
  std::vector<std::string> gates;
  if (const auto list = map.optional("gates").list())
    for (const YamlNode& gate : *list) gates.push_back(flow_yaml(gate));
  const auto is_motion = [](const std::string& gate) { return text_of(keys_of(gate), "filter") == "motion"; };
  if (std::ranges::any_of(gates, is_motion) == has_filter) return config;
  std::erase_if(gates, is_motion);
  // It is the cheapest gate. At the default max_age, the refreshes of a still scene would be most of a metered link's traffic.
  if (has_filter) gates.insert(gates.begin(), "{filter: motion, max_age: 60s}");
  return edit_yaml(config, name, {"gates"},
                   gates.empty() ? std::nullopt : std::optional(fmt::format("[{}]", fmt::join(gates, ", "))));
}

HomeAssistantEvents home_assistant_events(const fleet::Fleet& fleet, bool reports_changes) {
  if (!reports_changes) return {};
  HomeAssistantEvents events{.changes = true};
  bool keeps_input = false;
  for (const fleet::FleetTask& task : fleet.tasks) {
    const fleet::FleetModel& model = fleet.models[task.model];
    if (task.frames.kind == fleet::FrameOrigin::Kind::kCrops || input_kind(model) != InputKind::kImages) continue;
    events.picture = true;
    events.visits = events.visits || model.untrackable.empty();
    keeps_input = keeps_input || task.keep_on_source > 0 || task.parties;
  }
  events.picture = events.picture && !keeps_input;
  return events;
}

}  // namespace tideline::watch
