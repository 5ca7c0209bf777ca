#include "control/tasks/task_feeds.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "control/tasks/array_feed.h"
#include "core/platform/command_folder.h"
#include "core/platform/environment.h"
#include "models/model/trackable.h"
#include "planning/fleet/second_task.h"
#include "runtime/events/model_signature.h"
#include "runtime/pipeline/camera_feed.h"
#include "runtime/pipeline/live_input.h"
#include "runtime/pipeline/recording_feed.h"
#include "runtime/pipeline/retrying_feed.h"
#include "runtime/pipeline/scaled_input.h"

namespace tideline::fleet {
namespace {

bool is_shared(const FrameOrigin& origin) {
  return origin.kind == FrameOrigin::Kind::kAddress || origin.kind == FrameOrigin::Kind::kCommand;
}

// An address whose password has changed needs a new connection.
std::string connection_key(const FrameOrigin& origin) {
  if (origin.kind != FrameOrigin::Kind::kAddress || !has_variables(origin.text)) return origin.text;
  const auto expanded = with_environment(origin.text);
  return expanded ? *expanded : origin.text;
}

}  // namespace

bool reads_whole_video(const FleetTask& task) {
  return task.frames.every_frame && task.frames.kind == FrameOrigin::Kind::kAddress && camera::is_video_file(task.frames.text);
}

std::string missing_recording(const FleetTask& task) {
  const FrameOrigin& frames = task.frames;
  std::string path;
  if (frames.kind == FrameOrigin::Kind::kReadings && frames.readings.kind == series::ReadingSource::Kind::kFile)
    path = frames.readings.target;
  if (frames.kind == FrameOrigin::Kind::kAddress && !is_camera_address(frames.text)) path = frames.text;
  std::error_code ignored;
  return std::filesystem::exists(path, ignored) ? "" : path;
}

Status check_model_takes_frames(const FleetTask& task, const LoadedModel& loaded) {
  Status fits = task.then ? cascade::check_first_model(loaded, task.then->crops) : Status();
  if (fits && task.frames.kind == FrameOrigin::Kind::kCrops) fits = cascade::check_second_model(loaded);
  const std::string context = fmt::format("task '{}'", task.name);
  if (!fits) return with_context(fits.error(), context);
  if (task.frames.kind != FrameOrigin::Kind::kAddress || takes_sound(loaded.chain) || picture_tensor(loaded.chain)) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("{}: a camera sends images, and its model takes arrays: give the model a `config` with an input "
                           "section (docs/formats/model.md)",
                           context)};
}

void TaskFeeds::set_tasks(const std::vector<FleetTask>& tasks) {
  const std::map<Key, Demand> before = std::exchange(demands_, {});
  for (const FleetTask& task : tasks)
    if (is_shared(task.frames) && !reads_whole_video(task)) add_demand(task);
  // A connection keeps its decoder and its timeout, so other ones need a new connection.
  for (const auto& [key, was] : before) {
    const auto now = demands_.find(key);
    if (now == demands_.end() || now->second.hwaccel != was.hwaccel || now->second.timeout != was.timeout) open_.erase(key);
  }
  // The user may have corrected the account on the camera.
  for (const auto& [key, connection] : open_)
    if (const std::shared_ptr<SharedFrames> frames = connection.lock()) frames->retry_login();
}

const TaskFeeds::Demand& TaskFeeds::add_demand(const FleetTask& task) {
  Demand& demand = demands_[{task.frames.kind, connection_key(task.frames)}];
  demand.rate_hz = std::max(demand.rate_hz, task.rate_hz);
  demand.timeout = std::max(demand.timeout, task.frames.timeout);
  if (demand.hwaccel.empty()) demand.hwaccel = task.frames.hwaccel;
  return demand;
}

std::shared_ptr<CropFeed> TaskFeeds::crops_of(const FleetTask& task) {
  return task.then ? crop_feed(second_task_name(task.name)) : nullptr;
}

std::shared_ptr<FrameFeed> TaskFeeds::adopt(const std::string& task, std::shared_ptr<FrameFeed> feed) {
  if (auto queue = std::dynamic_pointer_cast<StoredFeed>(feed)) return kept_.adopt(task, task, std::move(queue));
  kept_.close(task, StoredFeed::End::kRemoved);
  return feed;
}

void TaskFeeds::keep_only(const std::set<std::string>& tasks) {
  for (const std::string& task : kept_.keys())
    if (!tasks.contains(task)) kept_.close(task, StoredFeed::End::kRemoved);
}

Result<std::shared_ptr<FrameFeed>> TaskFeeds::feed_of(const FleetTask& task, const ModelInputs& inputs) {
  const auto context = [&] { return fmt::format("task '{}'", task.name); };
  TIDELINE_CHECK_OK(check_model_takes_frames(task, *inputs.loaded));
  if (task.frames.kind == FrameOrigin::Kind::kCrops) return std::shared_ptr<FrameFeed>(crop_feed(task.name));
  const auto rule = drop_rule_from(task.drop);
  const DropRule drop = rule ? *rule : DropRule::kNone;
  if (task.frames.kind == FrameOrigin::Kind::kModel) {
    if (inputs.frames) inputs.frames->set_gap_max(camera::frame_gap_max(camera::kDefaultTimeout, task.rate_hz));
    return drop == DropRule::kNone ? inputs.kept_frames : std::shared_ptr<FrameFeed>(inputs.frames);
  }
  if (task.frames.kind == FrameOrigin::Kind::kListen) return posted_.feed_of(task, inputs);
  if (task.frames.kind == FrameOrigin::Kind::kReadings) {
    const ReadingFeedOptions options{.rate_hz = task.rate_hz, .drop = drop};
    series::ReadingSource source = task.frames.readings;
    if (source.kind == series::ReadingSource::Kind::kCommand) source.target = command_in_folder(source.target, folder_);
    auto feed = task.frames.listens() ? posted_.readings_of(task, *inputs.loaded, options)
                                      : readings_.open(source, input_template(*inputs.loaded), options);
    if (!feed) return with_context(std::move(feed).error(), context());
    return std::shared_ptr<FrameFeed>(std::move(*feed));
  }
  if (!is_shared(task.frames)) return Error{ErrorCode::kUnsupported, fmt::format("{}: its camera is read by a node", context())};
  if (task.frames.kind == FrameOrigin::Kind::kAddress && takes_sound(inputs.loaded->chain)) {
    auto feed = sounds_.open(input_template(*inputs.loaded),
                             {.address = task.frames.text, .timeout = add_demand(task).timeout, .logs = false}, drop);
    if (!feed) return with_context(std::move(feed).error(), context());
    return std::shared_ptr<FrameFeed>(std::move(*feed));
  }
  const ModelSignature signature = signature_of(*inputs.loaded);
  const auto wanted = [scale = frame_scale(*inputs.loaded), publisher = inputs.publisher, crops = task.then.has_value(),
                       sinks = task.answers, name = task.name, has_zones = !task.zones.empty(),
                       has_visits = why_untrackable(signature.input, signature.steps).empty()] {
    return camera::demand_for(
        scale, crops || (publisher && (publisher->wants_pictures(sinks.items()) ||
                                       (has_visits && publisher->wants_snapshots(name, sinks.items(), has_zones)))));
  };
  const auto decode = [loaded = inputs.loaded](std::string_view bytes) { return read_frame(*loaded, bytes); };
  const std::size_t image = picture_tensor(inputs.loaded->chain).value_or(0);
  // It goes at this task's pace, so no other task shares it.
  if (reads_whole_video(task)) {
    auto video = camera::Camera::open(camera::with_every_frame({.address = task.frames.text,
                                                                .timeout = task.frames.timeout,
                                                                .logs = false,
                                                                .hwaccel = task.frames.hwaccel,
                                                                .demand = wanted()}));
    if (!video) return with_context(std::move(video).error(), context());
    auto recording = std::make_shared<RecordingFeed>(std::make_shared<CameraFeed>(
        std::move(*video), decode, camera::frame_gap_max(task.frames.timeout, task.rate_hz), wanted, image));
    return std::shared_ptr<FrameFeed>(std::make_shared<RetryingFeed>(std::move(recording), !inputs.loaded->chain.state.empty()));
  }
  const Key key{task.frames.kind, connection_key(task.frames)};
  const Demand& demand = add_demand(task);
  if (!task.frames.hwaccel.empty() && task.frames.hwaccel != demand.hwaccel)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{}: another task reads its camera with `hwaccel: {}`, and a camera has one decoder", context(),
                             demand.hwaccel)};
  const bool takes_images = picture_tensor(inputs.loaded->chain).has_value();
  std::shared_ptr<SharedFrames> frames = open_[key].lock();
  // Those that look at it already keep the one that they have.
  if (!frames || frames->rate_hz() < demand.rate_hz || frames->timeout() < demand.timeout) {
    FrameOrigin origin = task.frames;
    if (origin.kind == FrameOrigin::Kind::kCommand) origin.text = command_in_folder(origin.text, folder_);
    origin.timeout = demand.timeout;
    origin.hwaccel = demand.hwaccel;
    auto opened = SharedFrames::open(origin, demand.rate_hz, wanted(), !takes_images);
    if (!opened) return with_context(std::move(opened).error(), context());
    frames = std::move(*opened);
    open_[key] = frames;
  }
  if (!takes_images) return std::shared_ptr<FrameFeed>(std::make_shared<ArrayFeed>(frames, *inputs.loaded, task.rate_hz, drop));
  return std::shared_ptr<FrameFeed>(std::make_shared<CameraFeed>(
      frames->reader(), decode, camera::frame_gap_max(frames->timeout(), task.rate_hz), wanted, image));
}

}  // namespace tideline::fleet
