#include "node/streams/node_feeds.h"

#include <chrono>

#include <fmt/format.h>

#include "runtime/sound/shared_sound.h"

namespace tideline::streams {

constexpr std::chrono::minutes kPauseMax{60}, kSuccessorWait{1};
// Enough for the stream of an edited task to follow.
constexpr std::chrono::seconds kLivePauseMax{3};

Result<std::shared_ptr<FeedLease>> NodeFeeds::windows(const NamedCameras& sources, const StreamStore::Stream& stream,
                                                      const StreamProgram& program, double rate_hz) {
  const wire::StartStream& request = stream.request;
  const bool is_sound = program.task.signal->is_sound();
  TIDELINE_TRY(const NodeSource source, find_source(sources, request.camera, is_sound ? Content::kSound : Content::kReadings));
  TIDELINE_TRY(const DropRule drop, drop_rule_from(program.task.drop));
  const MutexLock lock(mutex_);
  const ReadingFeedOptions options{.rate_hz = rate_hz, .drop = drop, .logs = true};
  InputTemplate model = program.inputs;
  model.spans_gaps = !program.task.signature.reason_fields.empty() && program.task.state.empty();
  TIDELINE_TRY(auto feed, is_sound ? sounds_.open(model, {.address = source.address, .timeout = source.timeout}, drop)
                                   : readings_.open(*source.readings, model, options));
  const std::string key = fmt::format("{} {}{} {}", stream.owner.size(), stream.owner, program.task.fleet, request.task);
  feed = kept_.adopt(key, request.task, std::move(feed));
  auto shared = held_[key].shared;
  if (!shared || shared->feed != feed) {
    shared = std::make_shared<FeedLease::Shared>();
    shared->feed = feed;
  }
  // A microphone must not stay on.
  const bool is_kept = !is_sound || is_recording(source.address);
  held_[key] = {.stream = request.id,
                .shared = shared,
                .pause_max = is_kept ? Nanos(kPauseMax) : Nanos(kLivePauseMax),
                .is_command = !is_sound && source.readings->kind == series::ReadingSource::Kind::kCommand,
                .used = std::chrono::steady_clock::now()};
  return std::make_shared<FeedLease>(shared);
}

void NodeFeeds::close(const Sha256& stream) {
  const MutexLock lock(mutex_);
  for (auto& [key, held] : held_) {
    if (held.stream != stream) continue;
    held.used = std::chrono::steady_clock::now();
    held.pause_max = std::min<Nanos>(held.pause_max, held.is_command ? kLivePauseMax : kSuccessorWait);
  }
}

void NodeFeeds::tick(std::uint64_t secured) {
  const SteadyTime now = std::chrono::steady_clock::now();
  const MutexLock lock(mutex_);
  kept_.tick(secured);
  for (auto entry = held_.begin(); entry != held_.end();) {
    Held& held = entry->second;
    if (held.shared.use_count() > 1)
      held.used = now;
    else if (held.is_command)
      held.shared->feed->set_unread();
    if (now - held.used <= held.pause_max) {
      ++entry;
      continue;
    }
    // The spool stays, since a removed stream may be that of a task which was edited during an outage.
    kept_.close(entry->first, StoredFeed::End::kPause);
    entry = held_.erase(entry);
  }
}

std::shared_ptr<CropFeed> NodeFeeds::crops(const std::string& owner, const std::string& task, const TaskProgram& program) {
  if (program.crops_key.empty()) return nullptr;
  const MutexLock lock(mutex_);
  return crops_.open(fmt::format("{} {}{}", owner.size(), owner, program.crops_key), program.then ? task + ".then" : task);
}

}  // namespace tideline::streams
