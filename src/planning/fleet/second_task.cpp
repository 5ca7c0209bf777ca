#include "planning/fleet/second_task.h"

#include <cmath>

#include <fmt/format.h>

namespace tideline::fleet {

std::string second_task_name(std::string_view first) { return fmt::format("{}.then", first); }

double crops_per_frame(double crop_rate_hz, double frame_rate_hz) {
  constexpr double kRatioRounding = 1e-9;
  return std::ceil(crop_rate_hz / frame_rate_hz * (1 - kRatioRounding));
}

Status check_first_task(const YamlNode& yaml, YamlMap& map, const FleetTask& first) {
  // With a leakage limit, the table of rules keeps the whole second model on the source.
  if (first.keep_on_source > 0 && !first.max_leakage && !map.optional("keep_on_source").present())
    return yaml.error(
        "the task has `keep_on_source`, and crops are raw pixels: give `then` a `keep_on_source` of its own, or 0 to let crops "
        "leave the source");
  return {};
}

}  // namespace tideline::fleet
