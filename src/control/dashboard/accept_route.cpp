#include "control/dashboard/accept_route.h"

#include <filesystem>

#include <fmt/format.h>

#include "core/base/json.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/process.h"
#include "core/platform/temp_folder.h"
#include "core/platform/wall_time.h"
#include "core/series/kept_readings.h"
#include "net/transport/transport.h"

namespace tideline::page {
namespace {

bool site_has(const fleet::Fleet& site, const std::string& name) {
  std::error_code ignored;
  return std::filesystem::exists(std::filesystem::path(site.folder) / name, ignored);
}

Result<std::string> accept_option(const std::string& request) {
  constexpr std::int64_t kYear10000Ms = 253'402'300'800'000;
  TIDELINE_TRY(const nlohmann::json json, parse_json(request, "the request"));
  JsonMap map(json, "the request", "");
  TIDELINE_TRY(const std::string task, map.text("task"));
  TIDELINE_TRY(const std::string sensor, map.text_or("sensor", ""));
  TIDELINE_TRY(const std::int64_t start_ms, map.integer("start_ms", 0, kYear10000Ms));
  TIDELINE_TRY(const bool is_accepted, map.boolean_or("accepted", true));
  TIDELINE_CHECK_OK(map.finish());
  // It would end the argument, which would then name other alarms.
  if ((task + sensor).find('\0') != std::string::npos) return map.error("sensor", "a name has a zero byte");
  return fmt::format("--{}accept={}{}{}@{}", is_accepted ? "" : "unset=", task, sensor.empty() ? "" : "/", sensor,
                     time_text(start_ms));
}

}  // namespace

void mark_accepted(const fleet::Fleet& site, nlohmann::json& rows) {
  if (!site_has(site, series::kKeptQuotaFile)) return;
  for (nlohmann::json& row : rows) {
    if (!row.contains("alerts")) continue;
    for (nlohmann::json& alert : row["alerts"])
      if (alert.contains("reason"))
        alert["accepted"] = site_has(site, series::accepted_file(row["task"], row.value("sensor", ""), alert["start_ms"]));
  }
}

Status run_accept(const fleet::Fleet& site, const std::string& request) {
  // The command itself waits so long for the reload.
  constexpr std::chrono::minutes kTimeMax{10};
  TIDELINE_TRY(const std::string option, accept_option(request));
  TIDELINE_TRY(const TempFolder folder, TempFolder::make("tideline-accept"));
  ProcessOptions options;
  options.words = {"/proc/self/exe", "watch", "--quiet", "--site=" + (site.folder.empty() ? "." : site.folder), option};
  options.error_file = folder.path() + "/errors";
  options.input = "";
  TIDELINE_TRY(Process command, Process::start(options));
  const std::optional<ProcessEnd> ended = command.wait(deadline_in(kTimeMax));
  const ProcessEnd end = ended ? *ended : command.end(std::chrono::seconds(10));
  if (end.good()) return {};
  const Result<std::string> errors = read_file(options.error_file, 1 << 16);
  if (!errors || errors->empty()) return Error{ErrorCode::kInvalidArgument, to_string(end)};
  constexpr std::string_view kProgram = "tideline: ";
  const std::string text = errors->substr(errors->starts_with(kProgram) ? kProgram.size() : 0);
  return Error{ErrorCode::kInvalidArgument, printable(text.substr(0, text.find_last_not_of('\n') + 1), 1000)};
}

}  // namespace tideline::page
