#include "control/dashboard/command_routes.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/site/folder.h"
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

using CommandWords = std::vector<std::string>;

std::string folder_word(const fleet::Fleet& site) { return std::filesystem::path(".") / site.folder; }

Result<CommandWords> command_of(const fleet::FleetView& view, std::string_view path, JsonMap& map) {
  constexpr std::int64_t kYear10000Ms = 253'402'300'800'000;
  const fleet::Fleet& site = *view.site;
  const std::string site_option = "--site=" + folder_word(site);
  TIDELINE_TRY(const std::string task, map.text("task"));
  // Any other word could be taken for an option, a source or a model.
  const auto is_it = [&](const fleet::TaskView& each) { return each.task.name == task; };
  if (path != "/accept" && std::ranges::none_of(view.tasks, is_it) && std::ranges::count(site.paused, task) == 0)
    return map.error("task", "the site has no such task");
  if (path == "/pause") {
    TIDELINE_TRY(const bool is_paused, map.boolean_or("paused", true));
    return CommandWords{"watch", task, site_option, is_paused ? "--pause" : "--unset=pause"};
  }
  TIDELINE_TRY(const std::string sensor, map.text_or("sensor", ""));
  // It would end the argument, which would then name other sensors.
  if ((task + sensor).find('\0') != std::string::npos) return map.error("sensor", "a name has a zero byte");
  const std::string subject = sensor.empty() ? task : task + "/" + sensor;
  if (path == "/forget") {
    if (sensor.empty()) return map.error("sensor", "expected a name");
    return CommandWords{"fleet", "remove", folder_word(site), subject};
  }
  TIDELINE_TRY(const std::int64_t start_ms, map.integer("start_ms", 0, kYear10000Ms));
  TIDELINE_TRY(const bool is_accepted, map.boolean_or("accepted", true));
  TIDELINE_TRY(const bool is_incident, map.boolean_or("incident", false));
  return CommandWords{
      "watch", site_option,
      fmt::format("--{}accept={}@{}{}", is_accepted ? "" : "unset=", subject, time_text(start_ms), is_incident ? "+" : "")};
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

bool takes_commands(const fleet::Fleet& site) {
  return site_has(site, site::kSettingsFile) && site_has(site, std::string(site::kFleetFile) + ".sock");
}

bool is_command_route(std::string_view path) { return path == "/accept" || path == "/pause" || path == "/forget"; }

Result<std::vector<std::string>> run_command(const fleet::FleetView& view, std::string_view path, const std::string& request) {
  // The command itself waits so long for the reload.
  constexpr std::chrono::minutes kTimeMax{10};
  TIDELINE_TRY(const nlohmann::json json, parse_json(request, "the request"));
  JsonMap map(json, "the request", "");
  TIDELINE_TRY(const CommandWords words, command_of(view, path, map));
  TIDELINE_CHECK_OK(map.finish());
  // Otherwise `watch` would start a second coordinator.
  if (path != "/accept" && !(takes_commands(*view.site) && site::is_running(folder_word(*view.site))))
    return Error{ErrorCode::kUnsupported, "this needs a site folder that runs with its default control socket"};
  TIDELINE_TRY(const TempFolder folder, TempFolder::make("tideline-edit"));
  ProcessOptions options;
  options.words = {"/proc/self/exe"};
  options.words.insert(options.words.end(), words.begin(), words.end());
  options.error_file = folder.path() + "/errors";
  options.input = "";
  options.pipe_output = true;  // ours may be a sink
  TIDELINE_TRY(Process command, Process::start(options));
  const std::optional<ProcessEnd> ended = command.wait(deadline_in(kTimeMax));
  const ProcessEnd end = ended ? *ended : command.end(std::chrono::seconds(10));
  const Result<std::string> printed = read_file(options.error_file, 1 << 20);
  constexpr std::string_view kNote = "note: ", kProgram = "tideline: ";
  std::vector<std::string> notes, errors;
  for (const std::string& line : split(printed ? *printed : "", '\n')) {
    if (line.starts_with(kNote))
      notes.push_back(line.substr(kNote.size()));
    else if (!line.empty())
      errors.push_back(line.substr(line.starts_with(kProgram) ? kProgram.size() : 0));
  }
  if (end.good()) return notes;
  return Error{ErrorCode::kInvalidArgument,
               errors.empty() ? to_string(end) : printable(fmt::format("{}", fmt::join(errors, " ")), 1000)};
}

}  // namespace tideline::page
