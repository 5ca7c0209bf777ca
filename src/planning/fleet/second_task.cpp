#include "planning/fleet/second_task.h"

#include <utility>
#include <vector>

#include <fmt/format.h>

#include "planning/task/options.h"

namespace tideline::fleet {

std::string second_task_name(std::string_view first) { return fmt::format("{}.then", first); }

Result<CropRule> read_crop_rule(YamlMap& map) {
  TaskSpec spec;
  CropRule& rule = spec.then.crops;
  if (const YamlNode classes = map.optional("classes"); classes.present()) {
    const auto list = classes.list();
    if (list && list->empty()) return classes.error("expected at least one class; without the key, all are selected");
    for (const YamlNode& entry : list ? *list : std::vector{classes}) {
      TIDELINE_TRY(rule.classes.emplace_back(), entry.text());
    }
  }
  for (const std::string key : {"score", "pad", "max_boxes"})
    if (const YamlNode value = map.optional(key); value.present()) {
      TIDELINE_TRY(const double number, value.number());
      const Status read = set_option(spec, *find_option("then_" + key, kAtThen), fmt::format("{}", number));
      if (!read) return value.error(read.error().message);
    }
  return rule;
}

Status check_first_task(const YamlNode& yaml, YamlMap& map, const FleetTask& first) {
  if (first.keep_on_source > 0 && !map.optional("keep_on_source").present())
    return yaml.error(
        "the task has `keep_on_source`, and crops are raw pixels: give `then` a `keep_on_source` of its own, or 0 to let crops "
        "leave the source");
  return {};
}

}  // namespace tideline::fleet
