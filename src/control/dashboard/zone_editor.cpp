#include "control/dashboard/zone_editor.h"

#include <algorithm>
#include <filesystem>

#include <fmt/ranges.h>
#include <unistd.h>

#include "control/coordinator/control.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/endpoints/zone.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "core/yaml_edit/yaml_edit.h"

namespace tideline::page {
namespace {

// Empty: there is no such zone.
using Polygon = std::vector<Zone::Point>;

struct ZoneRequest {
  std::string task, zone;
  Polygon before, points;
};

Result<Polygon> read_polygon(const YamlNode& node) {
  TIDELINE_TRY(const std::vector<YamlNode> points, node.list());
  Polygon polygon;
  for (const YamlNode& point : points) {
    TIDELINE_TRY(const std::vector<YamlNode> pair, point.list());
    if (pair.size() != 2) return point.error("expected [x, y]");
    TIDELINE_TRY(const double x, pair[0].number());
    TIDELINE_TRY(const double y, pair[1].number());
    polygon.push_back({x, y});
  }
  return polygon;
}

Result<ZoneRequest> read_zone_request(const std::string& text) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(text, "request"));
  TIDELINE_TRY(YamlMap map, root.map());
  ZoneRequest request;
  TIDELINE_TRY(request.task, map.required("task").text());
  TIDELINE_TRY(request.zone, map.required("zone").text());
  TIDELINE_TRY(request.before, read_polygon(map.required("before")));
  TIDELINE_TRY(request.points, read_polygon(map.required("points")));
  TIDELINE_CHECK_OK(map.finish());
  if (!is_name(request.zone)) return Error{ErrorCode::kInvalidArgument, fmt::format("a zone's name is {}", kNameRule)};
  if (request.points.empty()) return request;
  TIDELINE_TRY(const YamlNode drawn, parse_yaml(write_zones({{request.zone, request.points}}), "request"));
  if (const auto checked = read_zones(drawn); !checked) {
    // A position in that text means nothing to the person who drew.
    const std::string& message = checked.error().message;
    return Error{ErrorCode::kInvalidArgument, message.substr(message.find(' ') + 1)};
  }
  return request;
}

// `node`: the `zones` of the task at `position`.
Result<std::string> edit_zones(const std::string& text, const std::string& file, std::size_t position, const YamlNode& node,
                               const ZoneRequest& request) {
  std::vector<Zone> zones;
  if (node.present()) {
    TIDELINE_TRY(zones, read_zones(node));
  }
  const auto found = std::ranges::find(zones, request.zone, &Zone::name);
  const Polygon stored = found == zones.end() ? Polygon() : found->points;
  // A retry after a lost response.
  if (stored == request.points) return text;
  if (stored != request.before)
    return Error{ErrorCode::kCancelled,
                 fmt::format("the zone '{}' was changed elsewhere: open the editor again, after `tideline fleet reload {}` if "
                             "that file was edited",
                             request.zone, file)};
  std::vector<std::string> path{"tasks", std::to_string(position), "zones"};
  if (zones.empty()) return edit_yaml(text, file, path, write_zones({{request.zone, request.points}}));
  if (zones.size() > 1 || !request.points.empty()) path.push_back(request.zone);
  if (request.points.empty()) return edit_yaml(text, file, path, std::nullopt);
  TIDELINE_TRY(YamlMap map, node.map());
  if (!stored.empty() && map.required(request.zone).map()) path.emplace_back("points");
  return edit_yaml(text, file, path, fmt::format("{}", request.points));
}

}  // namespace

Result<std::string> with_zone_edit(const std::string& text, const std::string& file, const std::string& request) {
  TIDELINE_TRY(const ZoneRequest edit, read_zone_request(request));
  TIDELINE_TRY(const YamlNode root, parse_yaml(text, file));
  TIDELINE_TRY(YamlMap map, root.map());
  TIDELINE_TRY(const std::vector<YamlNode> tasks, map.required("tasks").list());
  for (std::size_t i = 0; i < tasks.size(); ++i) {
    TIDELINE_TRY(YamlMap task, tasks[i].map());
    TIDELINE_TRY(const std::string name, task.required("name").text());
    if (name == edit.task && !task.optional("count").present()) return edit_zones(text, file, i, task.optional("zones"), edit);
  }
  return Error{ErrorCode::kNotFound, fmt::format("the task '{}' has no entry of its own in {}: it was submitted, removed, or "
                                                 "made by `count`",
                                                 printable(edit.task), file)};
}

ZoneEditor::~ZoneEditor() {
  if (edit_) edit_->done.set_value(Error{ErrorCode::kCancelled, "the site is stopping; check the zone after its next start"});
}

std::future<Status> ZoneEditor::submit(std::string request) {
  std::promise<Status> done;
  std::future<Status> result = done.get_future();
  const std::lock_guard lock(mutex_);
  if (edit_)
    done.set_value(Error{ErrorCode::kCancelled, "another zone is being saved; retry shortly"});
  else
    edit_ = Edit{std::move(request), std::move(done)};
  return result;
}

void ZoneEditor::poll() {
  const std::lock_guard lock(mutex_);
  if (!edit_) return;
  const Status begun = edit_->reloaded.valid() ? Status() : begin(*edit_);
  if (begun && edit_->reloaded.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return;
  edit_->done.set_value(begun ? finish(*edit_) : begun);
  edit_.reset();
}

Status ZoneEditor::begin(Edit& edit) const {
  TIDELINE_TRY(edit.before, read_file(file_, limits::kYamlFileBytesMax));
  TIDELINE_TRY(edit.after, with_zone_edit(edit.before, file_, edit.request));
  TIDELINE_CHECK_OK(replace(edit.before, edit.after));
  edit.reloaded = reload_();
  return {};
}

Status ZoneEditor::finish(Edit& edit) const {
  const auto reply = fleet::parse_answer(edit.reloaded.get());
  if (reply) return {};
  const Status restored = replace(edit.after, edit.before);
  return Error{ErrorCode::kInvalidArgument,
               reply.error().message + (restored ? "" : "; the edit remains in the file: " + restored.error().message)};
}

Status ZoneEditor::replace(const std::string& expected, const std::string& text) const {
  TIDELINE_TRY(const std::string present, read_file(file_, limits::kYamlFileBytesMax));
  if (present != expected) return Error{ErrorCode::kCancelled, file_ + " was changed at the same time"};
  std::error_code error;
  const std::filesystem::path target = std::filesystem::canonical(file_, error);
  const std::filesystem::perms mode = std::filesystem::status(target, error).permissions();
  if (error || ::access(target.c_str(), W_OK) != 0) return Error{ErrorCode::kInvalidArgument, file_ + " is read-only"};
  // It may hold passwords, so it is private until it has its own mode again.
  TIDELINE_CHECK_OK(write_private_file(target.string(), text));
  std::filesystem::permissions(target, mode, error);
  return {};
}

}  // namespace tideline::page
