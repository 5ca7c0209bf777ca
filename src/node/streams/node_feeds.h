// NodeFeeds: a node's sources other than images: its microphones and sensors, and the crops that one stream sends to another.
// Streams that name the same source share its connection. Thread-safe.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "core/base/mutex.h"
#include "node/streams/cameras_file.h"
#include "node/streams/feed_lease.h"
#include "node/streams/stream_store.h"
#include "runtime/deploy/stream_program.h"
#include "runtime/readings/reading_feeds.h"
#include "runtime/sound/sound_feed.h"

namespace tideline::streams {

class NodeFeeds {
 public:
  // kInvalidArgument if the named source does not fit the model. The feed of a file or a broker outlasts a pause of its stream,
  // so that no window is lost or repeated. REQUIRES: program.task.signal.
  Result<std::shared_ptr<FeedLease>> windows(const NamedCameras& sources, const StreamStore::Stream& stream,
                                             const StreamProgram& program);
  // For a stream that is removed. Its successor has a minute to take the feed over.
  void close(const Sha256& stream);
  // Closes the feeds of streams that have been paused for long. Call it about once a minute.
  void tick(SteadyTime now);
  // Streams of different owners never share one. Null for a program without crops.
  std::shared_ptr<CropFeed> crops(const std::string& owner, const std::string& task, const TaskProgram& program);

 private:
  struct Held {
    std::string definition;
    std::weak_ptr<FeedLease::Shared> shared;
    std::shared_ptr<FeedLease::Shared> kept;  // null if it closes with its last stream
    SteadyTime used;
  };
  Mutex mutex_;
  std::map<Sha256, Held> held_ TIDELINE_GUARDED_BY(mutex_);  // by stream
  SoundFeeds sounds_ TIDELINE_GUARDED_BY(mutex_);
  ReadingFeeds readings_ TIDELINE_GUARDED_BY(mutex_);
  CropFeeds crops_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline::streams
