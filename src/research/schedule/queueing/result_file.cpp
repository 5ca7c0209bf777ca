#include <fmt/format.h>

#include "core/base/json.h"
#include "planning/schedule/extended/grants_file.h"
#include "research/schedule/queueing/queueing.h"

namespace tideline::schedule {

std::string write_queueing(const QueueingSchedule& schedule, const std::vector<std::string>& names) {
  return fmt::format(
      "{{\"policy\": {}, \"model\": \"queueing\", \"arrivals\": \"{}\", \"late_share\": {}, \"cloud_gflop_s\": {}, {}",
      nlohmann::json(schedule.policy).dump(), to_string(schedule.options.arrivals), schedule.options.late_share,
      schedule.options.cloud_gflop_s, write_grants(schedule, names));
}

namespace {

Result<QueueingOptions> parse_options(JsonMap& map) {
  QueueingOptions options;
  TIDELINE_TRY(const std::string model, map.text("model"));
  if (model != "queueing") return map.error("model", "expected \"queueing\"");
  TIDELINE_TRY(const std::string arrivals, map.text("arrivals"));
  if (arrivals != "poisson" && arrivals != "periodic") return map.error("arrivals", "expected \"poisson\" or \"periodic\"");
  options.arrivals = arrivals == "periodic" ? RequestArrivals::kPeriodic : RequestArrivals::kPoisson;
  TIDELINE_TRY(options.late_share, map.number("late_share", {.min = 1e-6, .max = 0.5}));
  TIDELINE_TRY(options.cloud_gflop_s, map.number("cloud_gflop_s", {.min = 0, .min_is_excluded = true}));
  return options;
}

}  // namespace

Result<QueueingSchedule> parse_queueing(std::string_view json, std::string_view name) {
  TIDELINE_TRY(const nlohmann::json document, parse_json(json, name));
  JsonMap map(document, std::string(name), "");
  QueueingSchedule schedule;
  TIDELINE_TRY(schedule.policy, map.text("policy"));
  TIDELINE_TRY(schedule.options, parse_options(map));
  TIDELINE_CHECK_OK(read_grants(map, document, schedule));
  return schedule;
}

bool is_queueing_result(std::string_view json) {
  const auto document = parse_json(json, "result");
  return document && document->is_object() && document->contains("model") && (*document)["model"] == "queueing";
}

}  // namespace tideline::schedule
