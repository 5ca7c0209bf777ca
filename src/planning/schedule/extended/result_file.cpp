#include <fmt/format.h>

#include "core/base/json.h"
#include "planning/schedule/extended/extended.h"
#include "planning/schedule/extended/grants_file.h"

namespace tideline::schedule {

std::string write_extended(const ExtendedSchedule& schedule, const std::vector<std::string>& names) {
  return fmt::format("{{\"policy\": {}, \"model\": \"extended\", \"cloud_gflop_s\": {}, {}",
                     nlohmann::json(schedule.policy).dump(), schedule.cloud_gflop_s, write_grants(schedule, names));
}

Result<ExtendedSchedule> parse_extended(std::string_view json, std::string_view name) {
  TIDELINE_TRY(const nlohmann::json document, parse_json(json, name));
  JsonMap map(document, std::string(name), "");
  ExtendedSchedule schedule;
  TIDELINE_TRY(schedule.policy, map.text("policy"));
  TIDELINE_TRY(const std::string model, map.text("model"));
  if (model != "extended") return map.error("model", "expected \"extended\"");
  TIDELINE_TRY(schedule.cloud_gflop_s, map.number("cloud_gflop_s", {.min = 0, .min_is_excluded = true}));
  TIDELINE_CHECK_OK(read_grants(map, document, schedule));
  return schedule;
}

bool is_extended_result(std::string_view json) {
  const auto document = parse_json(json, "result");
  return document && document->is_object() && document->contains("model");
}

}  // namespace tideline::schedule
