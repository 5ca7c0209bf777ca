#include "planning/fleet/frame_origin.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "core/base/address.h"
#include "core/base/address_parts.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/endpoints/camera_address.h"
#include "core/endpoints/hwaccel.h"
#include "core/endpoints/timeouts.h"
#include "core/platform/environment.h"

namespace tideline::fleet {
namespace {

// Of an address, or of a command.
constexpr std::size_t kOriginBytesMax = 4096;
constexpr std::array<std::string_view, 4> kSchemes{"rtsp", "rtsps", "http", "https"};
constexpr std::string_view kExpectedOrigin =
    "expected rtsp://.., http://.., /dev/video0, a video file, {camera: NAME}, {command: ..} or {listen: \"127.0.0.1:5000\"}";

// What the camera's settings say of its video, where that may travel.
Status read_video(YamlMap& map, FrameOrigin& origin) {
  const YamlNode video = map.optional("video"), key_frames = map.optional("key_frames");
  if (video.present() && key_frames.present())
    return key_frames.error("`video` sends all frames and `key_frames` only key frames: remove one of the two");
  if (video.present()) {
    TIDELINE_TRY(const std::string text, video.text());
    const auto bytes_per_s = parse_bandwidth_bytes_per_s(text);
    if (!bytes_per_s) return video.error("expected the bit rate in the camera's settings, such as 2Mbit/s");
    origin.video_bytes_per_s = *bytes_per_s;
  }
  if (key_frames.present()) {
    TIDELINE_TRY(const std::string text, key_frames.text());
    const auto bytes = parse_bytes(text);
    if (!bytes || *bytes == 0 || *bytes > limits::kImageFileBytesMax)
      return key_frames.error("expected the approximate size of a key frame, such as 60kB");
    origin.key_frame_bytes = *bytes;
  }
  return {};
}

Result<FrameOrigin> read_address(const YamlNode& node) {
  TIDELINE_TRY(std::string text, node.text());
  // What is found is not repeated where it may have a password in it.
  if (text.empty() || text.size() > kOriginBytesMax || text.find('\0') != std::string::npos) return node.error(kExpectedOrigin);
  if (text == "stdin") return node.error("standard input is set per model: write `frames: stdin` in `models`, for one task");
  if (const auto variables = variables_in(text); !variables) return node.error(variables.error().message);
  if (is_camera_address(text)) return FrameOrigin{.kind = FrameOrigin::Kind::kAddress, .text = std::move(text)};
  if (const std::string scheme = scheme_of(text); !scheme.empty())
    return node.error(fmt::format("unsupported camera scheme '{}': {}", printable(scheme, 40), kExpectedOrigin));
  if (text.find("://") != std::string::npos || (text.find_first_of("./") == std::string::npos && !is_name(text)))
    return node.error(fmt::format("{}; found '{}'", kExpectedOrigin, shown_address(text)));
  if (text.find_first_of("./") == std::string::npos)
    return node.error(fmt::format("{}; a camera '{}' of the node is written {{camera: {}}}", kExpectedOrigin, printable(text),
                                  printable(text)));
  return FrameOrigin{.kind = FrameOrigin::Kind::kAddress, .text = std::move(text)};
}

Result<FrameOrigin> read_named_origin(const YamlNode& node, YamlMap& map) {
  const YamlNode address = map.optional("address"), timeout = map.optional("timeout"), hwaccel = map.optional("hwaccel");
  const YamlNode camera = map.optional(map.optional("node_source").present() ? "node_source" : "camera");
  const YamlNode command = map.optional("command"), listen = map.optional("listen");
  FrameOrigin origin{.kind = FrameOrigin::Kind::kCamera, .text = {}};
  if (camera.present()) TIDELINE_CHECK_OK(read_video(map, origin));
  for (const std::string_view key : {"mqtt", "file", "fields"}) (void)map.optional(key);  // to suggest them for a misspelt key
  TIDELINE_CHECK_OK(map.finish());
  const int given = int{camera.present()} + int{command.present()} + int{listen.present()} + int{address.present()};
  if (given != 1)
    return node.error(fmt::format("{}; found {} of the keys address, camera, command and listen", kExpectedOrigin, given));
  if (timeout.present() && !address.present() && !command.present())
    return timeout.error(
        "`timeout` applies only to `address` and `command`; for a node's camera, set it in the node's cameras file");
  if (hwaccel.present() && !address.present())
    return hwaccel.error("`hwaccel` applies only to `address`; for a node's camera, set it in the node's cameras file");
  TIDELINE_TRY(const std::chrono::milliseconds limit, camera::read_timeout(timeout));
  if (address.present()) {
    TIDELINE_TRY(origin, read_address(address));
    origin.timeout = limit;
    TIDELINE_TRY(origin.hwaccel, camera::read_hwaccel(hwaccel));
    return origin;
  }
  if (camera.present()) {
    TIDELINE_TRY(origin.text, camera.text());
    if (!is_name(origin.text))
      return camera.error(fmt::format("a node's camera name must be {}, found '{}'", kNameRule, shown_value(origin.text)));
    return origin;
  }
  if (command.present()) {
    TIDELINE_TRY(std::string text, command.text());
    if (text.empty() || text.size() > kOriginBytesMax || text.find('\0') != std::string::npos)
      return command.error(
          fmt::format("expected a command of up to {} bytes that writes images to its standard output", kOriginBytesMax));
    return FrameOrigin{.kind = FrameOrigin::Kind::kCommand, .text = std::move(text), .timeout = limit};
  }
  TIDELINE_TRY(std::string text, listen.text());
  if (const auto parsed = parse_address(text); !parsed) return listen.error(parsed.error().message);
  return FrameOrigin{.kind = FrameOrigin::Kind::kListen, .text = std::move(text)};
}

}  // namespace

bool is_camera_address(std::string_view text) {
  return text.starts_with("/dev/") || text.starts_with(camera::kAlsaPrefix) || text.starts_with("${") ||
         std::find(kSchemes.begin(), kSchemes.end(), scheme_of(text)) != kSchemes.end();
}

Result<FrameOrigin> read_frame_origin(const YamlNode& node) {
  if (series::names_readings(node)) {
    TIDELINE_TRY(const series::ReadingSource source, series::read_reading_source(node));
    return FrameOrigin{.kind = FrameOrigin::Kind::kReadings, .text = source.target, .readings = source};
  }
  if (auto map = node.map()) return read_named_origin(node, *map);
  return read_address(node);
}

}  // namespace tideline::fleet
