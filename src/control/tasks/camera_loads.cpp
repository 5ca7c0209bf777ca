#include "control/tasks/camera_loads.h"

#include <algorithm>
#include <cmath>
#include <optional>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/frozen_costs.h"
#include "core/base/hash.h"
#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/endpoints/camera_address.h"
#include "core/platform/files.h"
#include "core/platform/own_address.h"

namespace tideline::fleet {
namespace {

// Ratios from which a figure counts as changed.
constexpr double kJpegBytesChange = 1.25;
constexpr double kCoresChange = 1.1;
constexpr double kCoresChangeMin = 0.002;
// Sizes are rounded to this many steps for each doubling, so that similar cameras share their profiles.
constexpr double kJpegBytesSteps = 4;
// Of a task's deadline.
constexpr double kKeyFrameShare = 0.25;
constexpr Bytes kCameraFileBytesMax = 4096;
// What every camera sends while costs are frozen.
constexpr double kNominalFramesPerS = 25;

// Rate and model are part of it, because the decoder scales each frame that is due.
std::string load_file_of(const Fleet& fleet, const FleetTask& task) {
  const FrameOrigin& frames = task.frames;
  std::string key = fmt::format("{} {} {} {}", static_cast<int>(frames.kind), task.rate_hz, fleet.models[task.model].name,
                                frames.kind == FrameOrigin::Kind::kAddress ? camera::without_credentials(frames.text) : "");
  // The name tells apart addresses that differ only in a query, and commands, which may hold passwords too.
  key += " " + (frames.kind == FrameOrigin::Kind::kCamera ? frames.text : task.name);
  for (const FleetSource& source : task.sources) key += " " + fleet.cluster.nodes[source.node].name;
  return fmt::format("camera-{}.json", sha256(key_of_costs(key)).hex().substr(0, 16));
}

bool differ_by(double a, double b, double ratio) { return std::max(a, b) > ratio * std::min(a, b); }

Bytes rounded_jpeg_bytes(Bytes bytes) {
  if (bytes == 0) return 0;
  const double step = std::round(kJpegBytesSteps * std::log2(static_cast<double>(bytes)));
  return std::min<Bytes>(static_cast<Bytes>(std::exp2(step / kJpegBytesSteps)), limits::kImageFileBytesMax);
}

// Rounded, and as `before` unless it has changed notably.
Bytes settled_bytes(Bytes now, Bytes before) {
  return differ_by(static_cast<double>(now), static_cast<double>(before), kJpegBytesChange) ? rounded_jpeg_bytes(now) : before;
}

// Plans count the mean size of a request, so a key frame must leave most of the deadline on every link from the source.
bool may_forward_video(const Fleet& fleet, const FleetTask& task, const camera::CameraLoad& load) {
  if (!load.video || !load.format.is_scaled || task.sources.size() > 1) return false;
  // A gateway behind the source could run the model, and would then have to decode the video a second time.
  if (fleet.cluster.nodes[task.sources.front().node].tier == Tier::kDevice) return false;
  // Its pixels would be larger than any key frame.
  if (task.max_loss) return true;
  return std::ranges::all_of(fleet.cluster.links, [&](const Link& link) {
    const Millis key_frame(1e3 * static_cast<double>(load.video->key_frame_bytes) / link.bytes_per_s);
    return static_cast<std::size_t>(link.from) != task.sources.front().node || key_frame <= kKeyFrameShare * task.time_left() ||
           load.video->key_frame_bytes <= load.format.jpeg_bytes;
  });
}

// The node that shares this machine's cores, preferably the task's source.
std::optional<std::size_t> node_on_this_machine(const std::vector<std::size_t>& own_nodes, const FleetTask& task) {
  for (const FleetSource& source : task.sources)
    if (std::ranges::find(own_nodes, source.node) != own_nodes.end()) return source.node;
  return own_nodes.empty() ? std::nullopt : std::optional(own_nodes.front());
}

}  // namespace

std::string write_camera_load(const camera::CameraLoad& load) {
  nlohmann::ordered_json json{{"tideline_camera", 1},
                              {"width", load.format.width},
                              {"height", load.format.height},
                              {"scaled", load.format.is_scaled},
                              {"jpeg_bytes", load.format.jpeg_bytes},
                              {"decode_cores", load.cores}};
  if (load.video && load.video->bytes_per_s > 0) {
    json["video_bytes_per_s"] = load.video->bytes_per_s;
    json["key_frame_bytes"] = load.video->key_frame_bytes;
  }
  return json.dump() + "\n";
}

Result<camera::CameraLoad> parse_camera_load(std::string_view json, std::string_view name) {
  TIDELINE_TRY(const nlohmann::json document, parse_json(json, name));
  JsonMap map(document, std::string(name), "");
  TIDELINE_CHECK_OK(map.integer("tideline_camera", 1, 1));
  TIDELINE_TRY(const std::int64_t width, map.integer("width", 1, limits::kImageSideMax));
  TIDELINE_TRY(const std::int64_t height, map.integer("height", 1, limits::kImageSideMax));
  if (static_cast<std::uint64_t>(width * height) > limits::kImagePixelsMax) return map.error("height", "gives too many pixels");
  TIDELINE_TRY(const bool is_scaled, map.boolean_or("scaled", false));
  TIDELINE_TRY(const std::int64_t bytes, map.integer("jpeg_bytes", 0, limits::kImageFileBytesMax));
  TIDELINE_TRY(const double cores, map.number("decode_cores", {.min = 0, .max = camera::kDecoderCoresMax}));
  TIDELINE_TRY(const std::int64_t video, map.integer_or("video_bytes_per_s", 0, 0, limits::kImageFileBytesMax));
  TIDELINE_TRY(const std::int64_t key_frame, map.integer_or("key_frame_bytes", 0, 0, limits::kImageFileBytesMax));
  TIDELINE_CHECK_OK(map.finish());
  const camera::VideoRate rate{static_cast<Bytes>(video), static_cast<Bytes>(key_frame)};
  return camera::CameraLoad{.format = {.width = static_cast<std::uint32_t>(width),
                                       .height = static_cast<std::uint32_t>(height),
                                       .is_scaled = is_scaled,
                                       .jpeg_bytes = static_cast<Bytes>(bytes)},
                            .cores = cores,
                            .video = video > 0 ? std::optional(rate) : std::nullopt};
}

bool has_camera_load(const FleetTask& task) {
  return task.devices.empty() && task.frames.kind != FrameOrigin::Kind::kModel && !task.frames.is_submitted() &&
         !task.frames.has_readings();
}

CameraLoads CameraLoads::read(const std::string& folder, const Fleet& fleet) {
  CameraLoads stored;
  for (const FleetTask& task : fleet.tasks) {
    if (!has_camera_load(task)) continue;
    const std::string file = load_file_of(fleet, task);
    if (const auto text = read_file(fmt::format("{}/{}", folder, file), kCameraFileBytesMax))
      if (const auto load = parse_camera_load(*text, file)) stored.loads_[file] = *load;
  }
  return stored;
}

Status CameraLoads::write(const std::string& folder, const CameraLoads& stored) const {
  for (const auto& [file, load] : loads_) {
    if (const auto before = stored.loads_.find(file); before != stored.loads_.end() && before->second == load) continue;
    TIDELINE_CHECK_OK(make_folders(folder));
    TIDELINE_CHECK_OK(write_file_atomic(fmt::format("{}/{}", folder, file), write_camera_load(load)));
  }
  return {};
}

bool CameraLoads::observe(const Fleet& fleet, const FleetTask& task, const camera::CameraLoad& load) {
  if (!has_camera_load(task) || load.format.width == 0) return false;
  camera::CameraLoad& known = loads_[load_file_of(fleet, task)];
  const camera::CameraLoad before = known;
  known.format = load.format;
  known.format.jpeg_bytes = settled_bytes(load.format.jpeg_bytes, before.format.jpeg_bytes);
  if (load.video) {
    const camera::VideoRate was = before.video.value_or(camera::VideoRate{});
    known.video = {settled_bytes(load.video->bytes_per_s, was.bytes_per_s),
                   settled_bytes(load.video->key_frame_bytes, was.key_frame_bytes)};
    if (known.video->bytes_per_s == 0) known.video.reset();
  }
  const Millis nominal = nominal_coding_time(Bytes{load.format.width} * load.format.height);
  const double cores = measured_or_frozen(load.cores, kNominalFramesPerS * nominal.count() / 1e3);
  const bool have_cores_changed = differ_by(cores, known.cores, kCoresChange) && std::abs(cores - known.cores) > kCoresChangeMin;
  if (load.cores > 0 && (known.cores == 0 || have_cores_changed)) known.cores = cores;
  return known != before;
}

std::optional<camera::CameraLoad> CameraLoads::find(const Fleet& fleet, const FleetTask& task) const {
  const auto found = has_camera_load(task) ? loads_.find(load_file_of(fleet, task)) : loads_.end();
  return found == loads_.end() ? std::nullopt : std::optional(found->second);
}

void CameraLoads::apply(const Fleet& fleet, const std::vector<FleetTask*>& tasks) const {
  if (loads_.empty()) return;
  std::vector<std::size_t> own_nodes;
  for (std::size_t node = 0; node < fleet.cluster.nodes.size(); ++node)
    if (is_own_host(fleet.cluster.nodes[node].host)) own_nodes.push_back(node);
  // Tasks that name one address share its decoder process.
  std::map<std::string, std::size_t> readers;
  std::vector<std::pair<FleetTask*, camera::CameraLoad>> known;
  for (FleetTask* task : tasks) {
    const auto load = find(fleet, *task);
    if (!load) continue;
    known.emplace_back(task, *load);
    if (task->frames.kind == FrameOrigin::Kind::kAddress) ++readers[task->frames.text];
  }
  for (const auto& [task, load] : known) {
    task->camera = {.format = load.format};
    if (may_forward_video(fleet, *task, load)) task->camera.video_bytes_per_s = load.video->bytes_per_s;
    if (load.cores <= 0) continue;
    if (task->frames.kind == FrameOrigin::Kind::kCamera) {
      for (const FleetSource& source : task->sources) task->camera.decoding.emplace_back(source.node, load.cores);
    } else if (const auto node = node_on_this_machine(own_nodes, *task)) {
      task->camera.decoding.emplace_back(*node,
                                         load.cores / static_cast<double>(std::max<std::size_t>(readers[task->frames.text], 1)));
    }
  }
}

}  // namespace tideline::fleet
