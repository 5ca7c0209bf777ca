#include "control/watch/ending.h"

#include <algorithm>

#include <fmt/format.h>

namespace tideline::watch {

Result<bool> Ending::has_ended(const fleet::FleetView& view, SteadyTime now) {
  const auto is_reading = [](const fleet::TaskView& task) {
    return task.state != fleet::TaskState::kEnded && task.task.frames.kind != fleet::FrameOrigin::Kind::kCrops;
  };
  // A site without tasks waits for the next one, and one with a paused task for that.
  if (view.tasks.empty() || (view.site && !view.site->paused.empty()) || std::ranges::any_of(view.tasks, is_reading)) {
    last_active_ = now;
    if (is_lasting_) return false;
  }
  Millis deadline{0};
  for (const fleet::TaskView& task : view.tasks) {
    deadline = std::max(deadline, task.task.deadline);
    // The coordinator does not retry a video whose reader cannot start.
    if (task.state != fleet::TaskState::kEnded || !task.frames || task.frames->read > 0) continue;
    const bool has_images = !task.task.frames.has_readings() && task.task.window_hz == 0;
    const char* const otherwise = has_images ? "it has no frames" : "it fills no window of the model";
    return Error{ErrorCode::kDisconnected, fmt::format("cannot read the {} of task {}: {}", has_images ? "video" : "file",
                                                       task.task.name, task.frames->why.empty() ? otherwise : task.frames->why)};
  }
  // The last results are due one deadline after the last frame.
  return now - last_active_ > deadline && !deliveries_.are_pending(view.sinks, now);
}

}  // namespace tideline::watch
