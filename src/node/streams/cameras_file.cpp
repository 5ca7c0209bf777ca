#include "node/streams/cameras_file.h"

#include <algorithm>
#include <array>
#include <filesystem>
#include <vector>

#include <fmt/format.h>

#include "core/base/address_parts.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/suggest.h"
#include "core/base/yaml.h"
#include "core/endpoints/camera_limits.h"
#include "core/endpoints/hwaccel.h"
#include "core/endpoints/reading_source.h"
#include "core/endpoints/timeouts.h"
#include "core/platform/command_folder.h"
#include "core/platform/environment.h"
#include "core/platform/files.h"
#include "node/daemon/streams.h"

namespace tideline::streams {
namespace {

std::string no_camera(std::string_view written) {
  return fmt::format(
      "expected rtsp://HOST/PATH, http://HOST/PATH, /dev/videoN or a video file, or else alsa:DEVICE, a recording or readings, "
      "found '{}'",
      camera::without_credentials(written));
}

Result<NodeSource> read_camera(const YamlNode& node) {
  NodeSource settings;
  if (auto keys = node.map(); series::names_readings(node) || (keys && keys->optional("command").present())) {
    TIDELINE_TRY(settings.readings, series::read_reading_source(node));
    if (settings.readings->kind != series::ReadingSource::Kind::kListen) return settings;
    return node.error("a node takes readings from `mqtt`, `command` or `file`; put `listen` under the task's `frames`");
  }
  if (const auto address = node.text()) {
    settings.address = *address;
  } else {
    auto map = node.map();
    if (!map) return node.error("expected rtsp://.., http://.., /dev/videoN or a video file, or {address: .., key_frames: true}");
    TIDELINE_TRY(settings.address, map->required("address").text());
    TIDELINE_TRY(settings.key_frames, map->optional("key_frames").boolean_or(false));
    TIDELINE_TRY(settings.timeout, camera::read_timeout(map->optional("timeout")));
    TIDELINE_TRY(settings.hwaccel, camera::read_hwaccel(map->optional("hwaccel")));
    TIDELINE_CHECK_OK(map->finish());
  }
  if (const auto variables = variables_in(settings.address); !variables) return node.error(variables.error().message);
  // What a variable at the start holds is known when the file is loaded.
  if (!settings.address.starts_with("${") && camera::address_kind(settings.address) == camera::AddressKind::kNone)
    return node.error(no_camera(settings.address));
  return settings;
}

}  // namespace

camera::CameraSettings NodeSource::settings(double rate_hz) const {
  camera::CameraSettings made{.address = address, .timeout = timeout, .hwaccel = hwaccel};
  made.rate_hz = std::min(rate_hz, limits::kCameraRateMax);
  made.key_frames = key_frames;
  return made;
}

Result<NodeSource> find_source(const NamedCameras& sources, const std::string& name, Content wanted) {
  if (sources.empty()) return reads_no_cameras(name);
  const auto found = sources.find(name);
  if (found == sources.end()) {
    std::vector<std::string_view> names;
    for (const auto& [known, source] : sources) names.push_back(known);
    return Error{
        ErrorCode::kInvalidArgument,
        fmt::format("that node's cameras file (`tideline node --cameras`) has no camera '{}'{}", name, instead_of(name, names))};
  }
  const NodeSource& source = found->second;
  if (source.readings.has_value() == (wanted == Content::kReadings) &&
      !(wanted == Content::kImages && camera::is_sound_only(source.address)))
    return source;
  constexpr std::array kContents{"images", "sound", "readings"};
  return Error{ErrorCode::kInvalidArgument, fmt::format("the model takes {}, and the node's source '{}' has none",
                                                        kContents[static_cast<std::size_t>(wanted)], name)};
}

Result<NamedCameras> parse_cameras(std::string_view yaml, const std::string& name) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(yaml, name));
  TIDELINE_TRY(const YamlMap map, root.map());
  NamedCameras cameras;
  for (const auto& [camera, node] : map.entries()) {
    if (!is_name(camera)) return node.error(fmt::format("'{}': a camera name must be {}", shown_value(camera), kNameRule));
    if (cameras.size() == limits::kNodeConnectionsMax)
      return node.error(fmt::format("one node reads at most {} cameras", limits::kNodeConnectionsMax));
    TIDELINE_TRY(cameras[camera], read_camera(node));
  }
  if (cameras.empty()) return root.error("expected cameras, each as `name: address`");
  return cameras;
}

Result<NamedCameras> load_cameras(const std::string& path) {
  TIDELINE_TRY(const std::string text, read_file(path, limits::kYamlFileBytesMax));
  TIDELINE_TRY(NamedCameras cameras, parse_cameras(text, path));
  const std::filesystem::path folder = std::filesystem::absolute(path).parent_path();
  for (auto& [name, settings] : cameras) {
    if (auto& readings = settings.readings) {
      series::resolve_paths(*readings, folder.string());
      if (readings->kind == series::ReadingSource::Kind::kCommand)
        readings->target = fmt::format("cd {} || exit; {}", shell_word(folder.string()), readings->target);
      continue;
    }
    // The operator learns of a missing variable now, and not a caller later.
    const std::string where = fmt::format("{}: {}", path, name);
    const auto address = with_environment(settings.address);
    if (!address) return with_context(address.error(), where);
    const camera::AddressKind kind = camera::address_kind(*address);
    if (kind == camera::AddressKind::kNone)
      return Error{ErrorCode::kInvalidArgument, fmt::format("{}: {}", where, no_camera(settings.address))};
    if (kind == camera::AddressKind::kFile && std::filesystem::path(*address).is_relative())
      settings.address = (folder / settings.address).string();
  }
  return cameras;
}

}  // namespace tideline::streams
