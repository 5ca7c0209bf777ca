#include "node/streams/node_feeds.h"

#include <fmt/format.h>

namespace tideline::streams {

Result<std::shared_ptr<FrameFeed>> NodeFeeds::windows(const NamedCameras& sources, const wire::StartStream& request,
                                                      const StreamProgram& program) {
  const bool is_sound = program.task.signal->is_sound();
  TIDELINE_TRY(const NodeSource source, find_source(sources, request.camera, is_sound ? Content::kSound : Content::kReadings));
  TIDELINE_TRY(const DropRule drop, drop_rule_from(program.task.drop));
  const MutexLock lock(mutex_);
  if (is_sound) return sounds_.open(program.inputs, {.address = source.address, .timeout = source.timeout}, drop);
  return readings_.open(*source.readings, program.inputs,
                        {.rate_hz = 1e6 / static_cast<double>(request.interval_us), .drop = drop, .logs = true});
}

std::shared_ptr<CropFeed> NodeFeeds::crops(const std::string& owner, const std::string& task, const TaskProgram& program) {
  if (program.crops_key.empty()) return nullptr;
  const MutexLock lock(mutex_);
  return crops_.open(fmt::format("{} {}{}", owner.size(), owner, program.crops_key), program.then ? task + ".then" : task);
}

}  // namespace tideline::streams
