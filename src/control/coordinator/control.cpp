#include "control/coordinator/control.h"

#include <algorithm>
#include <array>
#include <limits>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/error_json.h"
#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "net/wire/messages.h"

namespace tideline::fleet {
namespace {

constexpr std::array<std::string_view, 6> kCommandNames{"status", "submit", "remove", "down", "reload", "flush"};
constexpr const char* kWhere = "the request";
constexpr std::int64_t kProtocolMax = std::numeric_limits<std::uint16_t>::max();

// Not kDisconnected, which callers take to mean that no coordinator is running.
Error other_version(std::string_view who, std::int64_t theirs, std::string_view fix) {
  const Error refusal = wire::other_version(std::string(who), static_cast<std::uint16_t>(theirs));
  return with_fix({ErrorCode::kUnsupported, cause_of(refusal), refusal.reason}, fix);
}

}  // namespace

Result<ControlRequest> parse_control(std::string_view line) {
  if (line.size() > limits::kControlLineBytesMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the request has {} bytes; the limit is {}", line.size(), limits::kControlLineBytesMax)};
  TIDELINE_TRY(const nlohmann::json document, parse_json(line, kWhere));
  if (!document.is_object()) return Error{ErrorCode::kInvalidArgument, "a request must be a JSON object"};
  JsonMap map(document, kWhere, "");
  TIDELINE_TRY(const std::int64_t protocol, map.integer_or("protocol", wire::kVersion, 0, kProtocolMax));
  if (protocol != wire::kVersion)
    return other_version("the caller", protocol, "use the same release of Tideline for the caller and the coordinator");
  TIDELINE_TRY(const std::string command, map.text("command"));
  const auto known = std::find(kCommandNames.begin(), kCommandNames.end(), command);
  if (known == kCommandNames.end())
    return map.error("command", fmt::format("expected {}, found '{}'", fmt::join(kCommandNames, ", "), printable(command)));
  ControlRequest request{.command = static_cast<ControlCommand>(known - kCommandNames.begin()), .task = "", .name = ""};
  if (request.command == ControlCommand::kSubmit) {
    TIDELINE_TRY(const nlohmann::json* task, map.object("task"));
    if (!task->is_object()) return map.error("task", "expected the keys of a task");
    request.task = task->dump(-1, ' ', true, nlohmann::json::error_handler_t::replace);
    TIDELINE_TRY(const std::int64_t moves, map.integer_or("moves", 0, 0, limits::kFleetMovesMax));
    TIDELINE_TRY(const std::int64_t evictions, map.integer_or("evictions", 0, 0, limits::kFleetMovesMax));
    if (document.contains("moves")) request.moves = static_cast<std::uint32_t>(moves);
    request.evictions = static_cast<std::uint32_t>(evictions);
  }
  if (request.command == ControlCommand::kRemove) {
    TIDELINE_TRY(request.name, map.text("name"));
    if (!is_name(request.name)) return map.error("name", fmt::format("a name must be {}", kNameRule));
    TIDELINE_TRY(request.sensor, map.text_or("sensor", ""));
    if (request.sensor.empty() && document.contains("sensor")) return map.error("sensor", "expected a name");
  }
  if (request.command == ControlCommand::kReload) {
    TIDELINE_TRY(request.file, map.text("file"));
    if (request.file.empty() || request.file.find('\0') != std::string::npos) return map.error("file", "expected a path");
    TIDELINE_TRY(request.stage, map.text_or("stage", ""));
  }
  if (!request.stage.empty()) {
    TIDELINE_TRY(const nlohmann::json* tasks, map.array("tasks"));
    for (const nlohmann::json& name : *tasks) {
      if (!name.is_string()) return map.error("tasks", "expected names");
      request.tasks.push_back(name);
    }
  }
  TIDELINE_CHECK_OK(map.finish());
  return request;
}

std::string write_control(const ControlRequest& request) {
  nlohmann::ordered_json json{{"command", kCommandNames[static_cast<std::size_t>(request.command)]},
                              {"protocol", wire::kVersion}};
  if (request.command == ControlCommand::kSubmit) {
    json["task"] = nlohmann::ordered_json::parse(request.task, nullptr, false);
    if (request.moves) json["moves"] = *request.moves;
    json["evictions"] = request.evictions;
  }
  if (request.command == ControlCommand::kRemove) json["name"] = request.name;
  if (request.command == ControlCommand::kReload) json["file"] = request.file;
  if (!request.sensor.empty()) json["sensor"] = request.sensor;
  if (!request.stage.empty()) json.update({{"stage", request.stage}, {"tasks", request.tasks}});
  return json.dump(-1, ' ', true, nlohmann::ordered_json::error_handler_t::replace);
}

std::string write_answer(const Result<std::string>& result) {
  // The result is JSON already, and may be large.
  if (result) return fmt::format(R"({{"ok":true,"protocol":{},"result":{}}})", wire::kVersion, *result);
  // "error" has all fields, such as "reason", "node", "fix" and "place".
  return nlohmann::json{{"ok", false},
                        {"protocol", wire::kVersion},
                        {"code", static_cast<int>(result.error().code)},
                        {"message", result.error().message},
                        {"error", error_json(result.error())}}
      .dump(-1, ' ', true, nlohmann::json::error_handler_t::replace);
}

Result<std::string> parse_answer(std::string_view line) {
  const Error wrong{ErrorCode::kCorrupt, "the process at the control socket is not a coordinator"};
  const auto document = nlohmann::ordered_json::parse(line, nullptr, false);
  if (!document.is_object() || !document.contains("ok") || !document["ok"].is_boolean()) return wrong;
  // Replies of protocol 1 do not state it.
  const bool has_protocol = document.contains("protocol");
  if (has_protocol && (!document["protocol"].is_number_unsigned() || document["protocol"].get<std::uint64_t>() > kProtocolMax))
    return wrong;
  if (const std::int64_t protocol = has_protocol ? document["protocol"].get<std::int64_t>() : 1; protocol != wire::kVersion)
    return other_version("the coordinator", protocol,
                         "stop it with Ctrl-C, `kill` or `systemctl stop tideline-fleet`, and start it again with this program");
  const bool is_ok = document["ok"].get<bool>();
  const auto content = document.find(is_ok ? "result" : "error");
  if (content == document.end()) return wrong;
  if (is_ok) return content->dump();
  const auto error = parse_json(content->dump(), "the reply");
  return error ? error_from_json(*error).value_or(wrong) : wrong;
}

}  // namespace tideline::fleet
