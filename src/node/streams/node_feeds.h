// NodeFeeds: a node's sources other than images: its microphones and sensors, and the crops that one stream sends to another.
// Streams that name the same source share its connection. Thread-safe.
#pragma once

#include <memory>
#include <string>

#include "core/base/mutex.h"
#include "node/streams/cameras_file.h"
#include "runtime/deploy/stream_program.h"
#include "runtime/readings/reading_feeds.h"
#include "runtime/sound/sound_feed.h"

namespace tideline::streams {

class NodeFeeds {
 public:
  // kInvalidArgument if the named source does not fit the model. REQUIRES: program.task.signal.
  Result<std::shared_ptr<FrameFeed>> windows(const NamedCameras& sources, const wire::StartStream& request,
                                             const StreamProgram& program);
  // Streams of different owners never share one. Null for a program without crops.
  std::shared_ptr<CropFeed> crops(const std::string& owner, const std::string& task, const TaskProgram& program);

 private:
  Mutex mutex_;
  SoundFeeds sounds_ TIDELINE_GUARDED_BY(mutex_);
  ReadingFeeds readings_ TIDELINE_GUARDED_BY(mutex_);
  CropFeeds crops_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline::streams
