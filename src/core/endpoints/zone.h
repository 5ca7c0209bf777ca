// Zone: a named polygon in a camera's image, as `zones:` of a task or `--zone` gives it (docs/guides/cameras.md). A value; the
// functions are pure.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/base/yaml.h"

namespace tideline {

// Every box is tested against every edge of every zone.
inline constexpr std::size_t kZonesMax = 32;
inline constexpr std::size_t kZonePointsMax = 64;
// The one zone of a task that has none: the whole image.
inline constexpr std::string_view kWholeFrameZone = "frame";

struct Zone {
  using Point = std::array<double, 2>;  // x and y from 0 to 1; the origin is the top left corner of the oriented image
  std::string name = {};                // as in core/base/name.h
  std::vector<Point> points = {};       // at least three; the edges do not cross
  std::int64_t min_stay_ms = 0;         // an object is a visitor once it has been inside for this long
  bool operator==(const Zone&) const = default;
};

// {drive: [[0, 0.5], [1, 0.5], [1, 1]], porch: {points: [...], min_stay: 5s}}, in the order of the file. Errors
// name the line and the cause.
Result<std::vector<Zone>> read_zones(const YamlNode& node);
// The values of `--zone`: "drive=0,0.5,1,0.5,1,1" with an optional ",min_stay=5s", or "drive: [[0, 0.5], [1, 0.5], [1, 1]]" as in
// a file.
Result<std::vector<Zone>> parse_zone_options(const std::vector<std::string>& options);
// What read_zones() reads, on one line. It is JSON too.
std::string write_zones(const std::vector<Zone>& zones);

// Whether events of a task with these zones can name that zone.
bool has_zone(const std::vector<Zone>& zones, std::string_view name);
// kInvalidArgument for the first of a sink's `zones` that they cannot name: the sink would get nothing, in silence.
Status check_zone_names(const std::vector<std::string>& names, const std::vector<Zone>& zones);

// 0 for a point inside the zone or on its border. In image heights; `aspect` is the image's width over its height.
double distance_to_zone(const Zone& zone, Zone::Point point, double aspect);

}  // namespace tideline
