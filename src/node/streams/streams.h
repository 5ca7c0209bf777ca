// Streams: the cameras of a node that are read and answered here, whoever is there to take the answers. They outlive the program
// that asked for them, this one too: what each was to do and what nobody has fetched is on the disk
// (node/streams/stream_store.h). One whose coordinator has been silent for a week ends.
//
// Thread-safe. Its destructor stops all.
//
//   TIDELINE_TRY(const auto streams, Streams::open({.node = "gw1", .cameras = cameras, .folder = folder}, *tcp));
//   node_options.streams = streams.get();
//   TIDELINE_TRY(const auto node, NodeServer::start(node_options, *tcp, *tcp, *engine));
//   streams->serve(node->address());
#pragma once

#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "core/base/units.h"
#include "net/metrics/exposition.h"
#include "node/daemon/streams.h"
#include "node/streams/camera_stream.h"
#include "node/streams/cameras_file.h"
#include "node/streams/node_sinks.h"
#include "node/streams/stream_store.h"

namespace tideline::streams {

struct StreamsOptions {
  std::string node;
  NamedCameras cameras;
  std::string folder;  // of the store; nodes of several names may share it
  Bytes bytes = Bytes{1} << 30;
  OpenCamera open = open_camera;
  NamedSinks sinks = {};
  std::string sinks_folder = {};    // the working directory of their commands
  std::optional<Bytes> quota = {};  // of one owner's streams and results; absent: no limit
  // Whether a stored stream of this owner may run. Null: all may.
  std::function<bool(const std::string& owner)> may_resume = nullptr;
  DeviceLimits device_limits = {};
  int workers = 1;  // of the node
};

class Streams final : public NodeStreams {
 public:
  // `transport` must outlive it.
  static Result<std::unique_ptr<Streams>> open(StreamsOptions options, Transport& transport);
  ~Streams() override;
  Streams(const Streams&) = delete;
  Streams& operator=(const Streams&) = delete;

  // The node is there: from now on streams may begin, and those of before go on.
  void serve(Address node);
  // Requests under way have a moment for their answers. The node must still be there.
  void stop();

  Status start(const wire::StartStream& stream, std::span<const std::byte> inputs, const std::string& caller) override;
  Status end(const wire::EndStream& stream, const std::string& caller) override;
  Reading read(const wire::ReadStreams& wanted, const std::function<bool()>& is_over, const std::string& caller) override;
  Figures figures() const override;
  // Of the result store and the sinks.
  void add_metrics(metrics::Exposition& out) const;

 private:
  Streams(StreamsOptions options, std::unique_ptr<StreamStore> store, std::unique_ptr<NodeSinks> sinks, Transport& transport);
  // What there is now; `turn` says whose answers come first.
  Reading read_now(const wire::ReadStreams& wanted, std::size_t turn, const std::string& caller);
  Reading list(const wire::ReadStreams& wanted, const std::string& caller) const;
  void remove(const wire::EndStream& stream);
  // Starts the stored streams that are not running. With mutex_.
  void resume_stored();
  void work();
  void end_forgotten();

  const StreamsOptions options_;
  const std::unique_ptr<StreamStore> store_;
  const std::unique_ptr<NodeSinks> sinks_;
  NodeFeeds feeds_;
  Transport& transport_;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable changed_;
  std::uint64_t news_ = 0;  // counts answers
  std::size_t turns_ = 0;
  bool stop_ = false;
  std::optional<StreamPlace> place_;  // set once, and then constant
  std::map<Sha256, std::shared_ptr<CameraStream>> streams_;
  std::thread thread_;
};

}  // namespace tideline::streams
