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
#include "runtime/pipeline/kept_feeds.h"
#include "runtime/readings/reading_feeds.h"
#include "runtime/sound/sound_feed.h"

namespace tideline::streams {

class NodeFeeds {
 public:
  // `folder`: as for KeptFeeds.
  explicit NodeFeeds(std::string folder) : kept_(std::move(folder)) {}

  // kInvalidArgument if the named source does not fit the model. A task's feed continues across its streams,
  // their pauses and restarts of the node. REQUIRES: program.task.signal.
  Result<std::shared_ptr<FeedLease>> windows(const NamedCameras& sources, const StreamStore::Stream& stream,
                                             const StreamProgram& program, double rate_hz);
  // For a stream that is removed. Its successor has a minute to take the feed over.
  void close(const Sha256& stream);
  // Commits the feeds, and closes those that no stream needs. Call it a few times a second.
  void tick(std::uint64_t secured);
  // Streams of different owners never share one. Null for a program without crops.
  std::shared_ptr<CropFeed> crops(const std::string& owner, const std::string& task, const TaskProgram& program);

 private:
  struct Held {
    Sha256 stream;  // the latest
    std::shared_ptr<FeedLease::Shared> shared;
    Nanos pause_max;  // without a stream
    bool is_command = false;
    SteadyTime used;
  };
  Mutex mutex_;
  std::map<std::string, Held> held_ TIDELINE_GUARDED_BY(mutex_);  // by task
  KeptFeeds kept_ TIDELINE_GUARDED_BY(mutex_);
  SoundFeeds sounds_ TIDELINE_GUARDED_BY(mutex_);
  ReadingFeeds readings_ TIDELINE_GUARDED_BY(mutex_);
  CropFeeds crops_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline::streams
