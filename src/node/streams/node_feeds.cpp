#include "node/streams/node_feeds.h"

#include <chrono>

#include <fmt/format.h>

#include "runtime/sound/shared_sound.h"

namespace tideline::streams {

constexpr std::chrono::minutes kPauseMax{60}, kSuccessorWait{1};

Result<std::shared_ptr<FeedLease>> NodeFeeds::windows(const NamedCameras& sources, const StreamStore::Stream& stream,
                                                      const StreamProgram& program) {
  const wire::StartStream& request = stream.request;
  const bool is_sound = program.task.signal->is_sound();
  TIDELINE_TRY(const NodeSource source, find_source(sources, request.camera, is_sound ? Content::kSound : Content::kReadings));
  TIDELINE_TRY(const DropRule drop, drop_rule_from(program.task.drop));
  const MutexLock lock(mutex_);
  const std::string definition = fmt::format("{} {} {} {} {}", stream.owner, request.task, request.camera, request.picture,
                                             program_part(request, stream.inputs));
  // An edit of the model's results gives a task a new stream.
  for (auto held = held_.begin(); held != held_.end(); ++held) {
    const auto shared = held->second.definition == definition ? held->second.shared.lock() : nullptr;
    if (!shared || shared->feed->counts().ended) continue;
    auto kept = std::move(held_.extract(held).mapped().kept);
    held_[request.id] = {definition, shared, std::move(kept), std::chrono::steady_clock::now()};
    return std::make_shared<FeedLease>(shared);
  }
  held_.erase(request.id);
  const ReadingFeedOptions options{.rate_hz = 1e6 / static_cast<double>(request.interval_us), .drop = drop, .logs = true};
  const auto shared = std::make_shared<FeedLease::Shared>();
  TIDELINE_TRY(shared->feed, is_sound ? sounds_.open(program.inputs, {.address = source.address, .timeout = source.timeout}, drop)
                                      : readings_.open(*source.readings, program.inputs, options));
  // A microphone must not stay on, and a command would wait for its reader and so hold up the streams that share it.
  const bool is_kept = is_sound ? is_recording(source.address) : source.readings->kind != series::ReadingSource::Kind::kCommand;
  held_[request.id] = {definition, shared, is_kept ? shared : nullptr, std::chrono::steady_clock::now()};
  return std::make_shared<FeedLease>(shared);
}

void NodeFeeds::close(const Sha256& stream) {
  const MutexLock lock(mutex_);
  if (const auto held = held_.find(stream); held != held_.end())
    held->second.used = std::chrono::steady_clock::now() - kPauseMax + kSuccessorWait;
}

void NodeFeeds::tick(SteadyTime now) {
  const MutexLock lock(mutex_);
  for (auto& [stream, held] : held_)
    if (held.shared.use_count() > (held.kept ? 1 : 0)) held.used = now;
  std::erase_if(held_, [&](const auto& entry) { return now - entry.second.used > kPauseMax; });
}

std::shared_ptr<CropFeed> NodeFeeds::crops(const std::string& owner, const std::string& task, const TaskProgram& program) {
  if (program.crops_key.empty()) return nullptr;
  const MutexLock lock(mutex_);
  return crops_.open(fmt::format("{} {}{}", owner.size(), owner, program.crops_key), program.then ? task + ".then" : task);
}

}  // namespace tideline::streams
