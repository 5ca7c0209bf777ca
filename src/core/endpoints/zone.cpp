#include "core/endpoints/zone.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/quantities.h"
#include "core/base/suggest.h"
#include "core/base/text.h"
#include "core/endpoints/zone_name.h"

namespace tideline {
namespace {

// About one pixel of a camera's image.
constexpr double kZoneAreaMin = 1e-6;
constexpr std::chrono::hours kMinStayMax{24 * 30};

// Positive if `c` is on one side of the line through `a` and `b`, negative on the other.
double side_of(const Zone::Point& a, const Zone::Point& b, const Zone::Point& c) {
  return (b[0] - a[0]) * (c[1] - a[1]) - (b[1] - a[1]) * (c[0] - a[0]);
}

Status check_polygon(const YamlNode& node, const std::vector<Zone::Point>& points) {
  const std::size_t count = points.size();
  double area = 0;
  for (std::size_t i = 0; i < count; ++i) {
    const Zone::Point &a = points[i], &b = points[(i + 1) % count];
    area += side_of(points[0], a, b) / 2;
    for (std::size_t k = i + 2; k < count; ++k) {
      const Zone::Point &c = points[k], &d = points[(k + 1) % count];
      // The tolerance keeps rounding from making collinear edges cross.
      if (side_of(a, b, c) * side_of(a, b, d) < -1e-18 && side_of(c, d, a) * side_of(c, d, b) < -1e-18)
        return node.error(fmt::format("the edges that start at points {} and {} cross: list the points in order around the zone",
                                      i + 1, k + 1));
    }
  }
  if (std::abs(area) < kZoneAreaMin) return node.error("the zone has no area: its points lie on one line");
  return {};
}

Result<Zone::Point> read_zone_point(const YamlNode& node) {
  const auto pair = node.list();
  if (!pair || pair->size() != 2) return node.error("expected a point [x, y], such as [0.25, 0.5]");
  Zone::Point point{};
  for (std::size_t axis = 0; axis < 2; ++axis) {
    TIDELINE_TRY(point[axis], (*pair)[axis].number());
    if (point[axis] < 0 || point[axis] > 1)
      return (*pair)[axis].error(fmt::format("expected a coordinate from 0 to 1, found {}: divide pixels by the image's {}",
                                             point[axis], axis == 0 ? "width" : "height"));
  }
  return point;
}

Result<std::vector<Zone::Point>> read_polygon(const YamlNode& node) {
  const auto list = node.list();
  if (!list || list->size() < 3 || list->size() > kZonePointsMax)
    return node.error(fmt::format("expected 3 to {} points, such as [[0, 0.5], [1, 0.5], [1, 1]]", kZonePointsMax));
  std::vector<Zone::Point> points;
  for (const YamlNode& point : *list) {
    TIDELINE_TRY(points.emplace_back(), read_zone_point(point));
  }
  TIDELINE_CHECK_OK(check_polygon(node, points));
  return points;
}

Result<Zone> read_zone(const std::string& name, const YamlNode& node) {
  Zone zone{.name = name};
  auto map = node.map();
  TIDELINE_TRY(zone.points, read_polygon(map ? map->required("points") : node));
  if (!map) return zone;
  const YamlNode min_stay = map->optional("min_stay");
  TIDELINE_TRY(const Millis stay, read_time(min_stay, Millis(0)));
  if (stay.count() < 0 || stay > kMinStayMax) return min_stay.error("expected a duration of at most 30 days, such as 5s");
  zone.min_stay_ms = std::llround(stay.count());
  TIDELINE_CHECK_OK(map->finish());
  return zone;
}

std::string quoted_zone(const std::string& name) {
  return nlohmann::json(name).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

// "drive=0,0.5,1,0.5,1,1" as an entry of `zones:`.
Result<std::string> zone_entry(const std::string& option) {
  const std::size_t equals = option.find('=');
  if (equals == std::string::npos && option.find(':') != std::string::npos)
    return option.starts_with('{') ? option : "{" + option + "}";
  const std::string name = option.substr(0, equals);
  std::string list = equals == std::string::npos ? "" : option.substr(equals + 1), setting;
  if (const std::size_t value = list.find('='), comma = list.rfind(',', value);
      value != std::string::npos && comma != std::string::npos) {
    setting = fmt::format(", {}: {}", list.substr(comma + 1, value - comma - 1), list.substr(value + 1));
    list.erase(comma);
  }
  const auto entry = [&](const std::string& points) {
    return fmt::format("{{{}: {}}}", quoted_zone(name),
                       setting.empty() ? points : fmt::format("{{points: {}{}}}", points, setting));
  };
  if (!list.empty() && !is_zone_name(name))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--zone: a zone's name must be {}, found '{}'", kZoneNameRule, printable(name))};
  if (list.starts_with("[[")) return entry(list);
  const std::vector<std::string> numbers = split(list, ',');
  if (list.empty() || numbers.size() % 2 != 0)
    return Error{
        ErrorCode::kInvalidArgument,
        fmt::format("--zone: expected NAME=X,Y,X,Y,X,Y with coordinates from 0 to 1, such as drive=0,0.5,1,0.5,1,1; found '{}'",
                    printable(option))};
  std::vector<std::string> points;
  for (std::size_t i = 0; i < numbers.size(); i += 2) points.push_back(fmt::format("[{}, {}]", numbers[i], numbers[i + 1]));
  return entry(fmt::format("[{}]", fmt::join(points, ", ")));
}

}  // namespace

Result<std::vector<Zone>> read_zones(const YamlNode& node) {
  const auto map = node.map();
  if (!map) return node.error("expected names with their points, such as {drive: [[0, 0.5], [1, 0.5], [1, 1]]}");
  const std::vector<std::pair<std::string, YamlNode>> entries = map->entries();
  if (entries.size() > kZonesMax) return node.error(fmt::format("at most {} zones, found {}", kZonesMax, entries.size()));
  std::vector<Zone> zones;
  for (const auto& [name, polygon] : entries) {
    if (!is_zone_name(name))
      return polygon.error(fmt::format("a zone's name must be {}, found '{}'", kZoneNameRule, printable(name)));
    if (name == kWholeFrameZone) return polygon.error("the name 'frame' stands for a task without zones: choose another");
    TIDELINE_TRY(Zone zone, read_zone(name, polygon));
    zones.push_back(std::move(zone));
  }
  return zones;
}

Result<std::vector<Zone>> parse_zone_options(const std::vector<std::string>& options) {
  std::vector<Zone> zones;
  for (const std::string& option : options) {
    TIDELINE_TRY(const std::string entry, zone_entry(option));
    TIDELINE_TRY(const YamlNode yaml, parse_yaml(entry, "--zone"));
    TIDELINE_TRY(std::vector<Zone> more, read_zones(yaml));
    for (Zone& zone : more) {
      if (std::ranges::find(zones, zone.name, &Zone::name) != zones.end())
        return Error{ErrorCode::kInvalidArgument, fmt::format("--zone: '{}' is given twice", zone.name)};
      zones.push_back(std::move(zone));
    }
    if (zones.size() > kZonesMax) return Error{ErrorCode::kInvalidArgument, fmt::format("--zone: at most {} zones", kZonesMax)};
  }
  return zones;
}

std::string write_zones(const std::vector<Zone>& zones) {
  std::vector<std::string> entries;
  for (const Zone& zone : zones) {
    std::vector<std::string> points;
    points.reserve(zone.points.size());
    for (const auto& [x, y] : zone.points) points.push_back(fmt::format("[{}, {}]", x, y));
    std::string value = fmt::format("[{}]", fmt::join(points, ", "));
    if (zone.min_stay_ms > 0) value = fmt::format(R"({{"points": {}, "min_stay": "{}ms"}})", value, zone.min_stay_ms);
    entries.push_back(fmt::format("{}: {}", quoted_zone(zone.name), value));
  }
  return fmt::format("{{{}}}", fmt::join(entries, ", "));
}

bool has_zone(const std::vector<Zone>& zones, std::string_view name) {
  return zones.empty() ? name == kWholeFrameZone : std::ranges::find(zones, name, &Zone::name) != zones.end();
}

Status check_zone_names(const std::vector<std::string>& names, const std::vector<Zone>& zones) {
  for (const std::string& name : names) {
    if (has_zone(zones, name)) continue;
    std::vector<std::string_view> known;
    for (const Zone& zone : zones)
      if (std::ranges::count(known, zone.name) == 0) known.push_back(zone.name);
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("a sink filters on the zone '{}', which is not defined{}", printable(name),
                             zones.empty() ? ": add it to the task's `zones`, or with --zone" : instead_of(name, known))};
  }
  return {};
}

double distance_to_zone(const Zone& zone, Zone::Point point, double aspect) {
  bool is_inside = false;
  double least = HUGE_VAL;  // squared
  for (std::size_t i = 0; i < zone.points.size(); ++i) {
    const Zone::Point &from = zone.points[i], &to = zone.points[(i + 1) % zone.points.size()];
    const double edge_x = (to[0] - from[0]) * aspect, edge_y = to[1] - from[1];
    const double x = (point[0] - from[0]) * aspect, y = point[1] - from[1];
    if ((from[1] > point[1]) != (to[1] > point[1]) && x < edge_x * y / edge_y) is_inside = !is_inside;
    const double length = edge_x * edge_x + edge_y * edge_y;
    const double along = length > 0 ? std::clamp((x * edge_x + y * edge_y) / length, 0.0, 1.0) : 0;
    const double off_x = x - along * edge_x, off_y = y - along * edge_y;
    least = std::min(least, off_x * off_x + off_y * off_y);
  }
  // A box that the image's edge cuts off stands exactly on the border of a zone that reaches that edge.
  return is_inside || least < 1e-18 ? 0 : std::sqrt(least);
}

}  // namespace tideline
