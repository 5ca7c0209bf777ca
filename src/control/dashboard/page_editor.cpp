#include "control/dashboard/page_editor.h"

#include <filesystem>

#include <fmt/format.h>
#include <unistd.h>

#include "control/dashboard/zone_edit.h"
#include "control/site/folder.h"
#include "control/site/folder_edit.h"
#include "core/base/error_reason.h"
#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/platform/files.h"
#include "core/platform/wall_time.h"
#include "core/yaml_edit/yaml_edit.h"

namespace tideline::page {
namespace {

Error site_stops() {
  return {ErrorCode::kCancelled, "the site is stopping; check the change after its next start", ErrorReason::kConflict};
}

}  // namespace

bool PageEditor::takes(std::string_view path) {
  return path == "/zones" || path == "/accept" || path == "/pause" || path == "/forget";
}

void PageEditor::stop() {
  stopped_.cancel();
  const std::lock_guard finished(mutex_);
}

Result<nlohmann::json> PageEditor::apply(std::string_view path, const std::string& request) {
  constexpr std::int64_t kYear10000Ms = 253'402'300'800'000;
  const std::lock_guard lock(mutex_);
  if (path == "/zones") {
    TIDELINE_CHECK_OK(rewrite_fleet_file([&](const std::string& text) { return with_zone_edit(text, file_, request); }));
    return nlohmann::json::object();
  }
  TIDELINE_TRY(const nlohmann::json json, parse_json(request, "the request"));
  JsonMap map(json, "the request", "");
  TIDELINE_TRY(const std::string task, map.text("task"));
  if (path == "/pause") {
    TIDELINE_TRY(const bool is_paused, map.boolean_or("paused", true));
    TIDELINE_CHECK_OK(map.finish());
    return pause(task, is_paused);
  }
  TIDELINE_TRY(const std::string sensor, map.text_or("sensor", ""));
  if (path == "/forget") {
    // Without one, the request would remove the task.
    if (sensor.empty()) return map.error("sensor", "expected a name");
    TIDELINE_CHECK_OK(map.finish());
    TIDELINE_CHECK_OK(ask({.command = fleet::ControlCommand::kRemove, .name = task, .sensor = sensor}));
    return nlohmann::json{{"task", task}, {"sensor", sensor}};
  }
  TIDELINE_TRY(const std::int64_t start_ms, map.integer("start_ms", 0, kYear10000Ms));
  TIDELINE_TRY(const bool is_accepted, map.boolean_or("accepted", true));
  TIDELINE_TRY(const bool is_incident, map.boolean_or("incident", false));
  TIDELINE_CHECK_OK(map.finish());
  const std::string subject = sensor.empty() ? task : task + "/" + sensor;
  return accept(fmt::format("{}@{}{}", subject, time_text(start_ms), is_incident ? "+" : ""), is_accepted);
}

Result<nlohmann::json> PageEditor::pause(const std::string& task, bool is_paused) {
  const auto rewrite = [&](const std::string& text) -> Result<std::string> {
    TIDELINE_TRY(const std::size_t position, task_position(text, file_, task));
    return edit_yaml(text, file_, {"tasks", std::to_string(position), "paused"},
                     is_paused ? std::optional<std::string>("true") : std::nullopt);
  };
  const bool needs_fitting = !is_paused && site::folder_of(file_);
  TIDELINE_CHECK_OK(rewrite_fleet_file(rewrite, needs_fitting ? std::vector{task} : std::vector<std::string>()));
  return nlohmann::json{{"task", task}, {"paused", is_paused}};
}

Result<nlohmann::json> PageEditor::accept(const std::string& alarm, bool is_accepted) {
  if (!site::folder_of(file_)) return Error{ErrorCode::kUnsupported, "only a site folder keeps readings to accept"};
  nlohmann::json reply{{"accepted", is_accepted}};
  TIDELINE_CHECK_OK(commit([&](site::FolderEdit& edit) -> Status {
    TIDELINE_CHECK_OK(ask({.command = fleet::ControlCommand::kFlush}));
    TIDELINE_TRY(reply["periods"], accept_(edit, alarm, is_accepted));
    return {};
  }));
  return reply;
}

Status PageEditor::rewrite_fleet_file(const Rewrite& rewrite, const std::vector<std::string>& tasks) {
  const auto stage = [&](site::FolderEdit& edit) -> Status {
    const std::filesystem::path target = site::edited_file(file_);
    TIDELINE_TRY(std::string text, read_file(file_, limits::kYamlFileBytesMax));
    TIDELINE_TRY(text, rewrite(text));
    std::error_code error;
    const std::filesystem::perms mode = std::filesystem::status(target, error).permissions();
    if (error || ::access(target.c_str(), W_OK) != 0) return Error{ErrorCode::kInvalidArgument, file_ + " is read-only"};
    TIDELINE_CHECK_OK(edit.write(target.filename(), text));
    std::filesystem::permissions(edit.staged(target), mode, error);
    return {};
  };
  return commit(stage, tasks);
}

Status PageEditor::commit(const Stage& stage, const std::vector<std::string>& tasks) {
  TIDELINE_TRY(const auto edit, site::FolderEdit::begin(std::filesystem::path(site::edited_file(file_)).parent_path(), stopped_));
  TIDELINE_CHECK_OK(stage(*edit));
  Status applied = ask({.command = fleet::ControlCommand::kReload, .file = file_, .stage = edit->stage(), .tasks = tasks});
  if (applied || stopped_.cancelled()) return applied;
  return Error{ErrorCode::kInvalidArgument,
               applied.error().message + (edit->withdraw() ? "" : "; the change is saved, but not in effect")};
}

Status PageEditor::ask(const fleet::ControlRequest& request) {
  constexpr std::chrono::milliseconds kStopCheckPeriod{100};
  if (stopped_.cancelled()) return site_stops();
  std::future<std::string> reply = ask_(request);
  while (reply.wait_for(kStopCheckPeriod) != std::future_status::ready)
    if (stopped_.cancelled()) return site_stops();
  const Result<std::string> answer = fleet::parse_answer(reply.get());
  return answer ? Status() : answer.error();
}

}  // namespace tideline::page
