#include "control/dashboard/zone_editor.h"

#include <algorithm>
#include <filesystem>

#include <fmt/ranges.h>
#include <unistd.h>

#include "control/coordinator/control.h"
#include "control/site/folder.h"
#include "control/site/folder_edit.h"
#include "core/base/error_reason.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/endpoints/zone.h"
#include "core/platform/files.h"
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
    const Error& error = checked.error();
    return with_place({error.code, cause_of(error)}, {.file = "", .key = error.place ? error.place->key : request.zone});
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
                             request.zone, file),
                 ErrorReason::kConflict};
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
  if (edit_)
    edit_->done.set_value(
        Error{ErrorCode::kCancelled, "the site is stopping; check the zone after its next start", ErrorReason::kConflict});
}

std::future<Status> ZoneEditor::submit(std::string request) {
  std::promise<Status> done;
  std::future<Status> result = done.get_future();
  const std::lock_guard lock(mutex_);
  if (edit_)
    done.set_value(Error{ErrorCode::kCancelled, "another zone is being saved; retry shortly", ErrorReason::kConflict});
  else
    edit_ = Edit{std::move(request), std::move(done)};
  return result;
}

void ZoneEditor::poll() {
  const std::lock_guard lock(mutex_);
  if (!edit_) return;
  Status outcome = edit_->reloaded.valid() ? Status() : begin(*edit_);
  if (outcome) {
    if (!edit_->reloaded.valid() || edit_->reloaded.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return;
    if (const auto reply = fleet::parse_answer(edit_->reloaded.get()); !reply)
      outcome = Error{ErrorCode::kInvalidArgument,
                      reply.error().message + (edit_->staged->withdraw() ? "" : "; the zone is saved, but not in effect")};
  }
  edit_->staged.reset();
  edit_->done.set_value(outcome);
  edit_.reset();
}

Status ZoneEditor::begin(Edit& edit) const {
  const std::filesystem::path target = site::edited_file(file_);
  // This thread also answers the command that has the lock, so it tries again in the next poll().
  const CancelToken at_once;
  at_once.cancel();
  auto opened = site::FolderEdit::begin(target.parent_path(), at_once);
  if (!opened) return opened.error().code == ErrorCode::kCancelled ? Status() : opened.error();
  edit.staged = std::move(*opened);
  TIDELINE_TRY(std::string text, read_file(file_, limits::kYamlFileBytesMax));
  TIDELINE_TRY(text, with_zone_edit(text, file_, edit.request));
  std::error_code error;
  const std::filesystem::perms mode = std::filesystem::status(target, error).permissions();
  if (error || ::access(target.c_str(), W_OK) != 0) return Error{ErrorCode::kInvalidArgument, file_ + " is read-only"};
  TIDELINE_CHECK_OK(edit.staged->write(target.filename(), text));
  std::filesystem::permissions(edit.staged->staged(target), mode, error);
  edit.reloaded = reload_(edit.staged->stage());
  return {};
}

}  // namespace tideline::page
