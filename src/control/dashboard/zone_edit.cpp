#include "control/dashboard/zone_edit.h"

#include <algorithm>

#include <fmt/ranges.h>

#include "core/base/error_reason.h"
#include "core/base/text.h"
#include "core/endpoints/zone.h"
#include "core/endpoints/zone_name.h"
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
  if (!is_zone_name(request.zone)) return Error{ErrorCode::kInvalidArgument, fmt::format("a zone's name is {}", kZoneNameRule)};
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

Result<std::vector<YamlNode>> task_entries(const std::string& text, const std::string& file) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(text, file));
  TIDELINE_TRY(YamlMap map, root.map());
  return map.required("tasks").list();
}

}  // namespace

Result<std::string> with_zone_edit(const std::string& text, const std::string& file, const std::string& request) {
  TIDELINE_TRY(const ZoneRequest edit, read_zone_request(request));
  TIDELINE_TRY(const std::size_t position, task_position(text, file, edit.task));
  TIDELINE_TRY(const std::vector<YamlNode> tasks, task_entries(text, file));
  TIDELINE_TRY(YamlMap task, tasks[position].map());
  return edit_zones(text, file, position, task.optional("zones"), edit);
}

Result<std::size_t> task_position(const std::string& text, const std::string& file, const std::string& task) {
  TIDELINE_TRY(const std::vector<YamlNode> tasks, task_entries(text, file));
  for (std::size_t i = 0; i < tasks.size(); ++i) {
    TIDELINE_TRY(YamlMap entry, tasks[i].map());
    TIDELINE_TRY(const std::string name, entry.required("name").text());
    if (name == task && !entry.optional("count").present()) return i;
  }
  return Error{ErrorCode::kNotFound, fmt::format("the task '{}' has no entry of its own in {}: it was submitted, removed, or "
                                                 "made by `count`",
                                                 printable(task), file)};
}

}  // namespace tideline::page
