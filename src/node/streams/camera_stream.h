// CameraStream: one camera of this node whose pictures are answered under a plan. The node is its own caller: it installs the
// plan over loopback in a session of its own, as any caller would, so that stages, shares and deadlines need no second way.
//
// It is the source and the executor of a Pipeline, whose results go to the store and to the node's sinks. Thread-safe.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "core/base/backoff.h"
#include "core/base/log.h"
#include "node/streams/cameras_file.h"
#include "node/streams/fallback_executor.h"
#include "node/streams/stream_plan.h"
#include "node/streams/stream_publisher.h"
#include "node/streams/stream_store.h"
#include "runtime/camera/camera.h"
#include "runtime/gating/source_gates.h"
#include "runtime/pipeline/live_source.h"
#include "runtime/pipeline/pipeline.h"

namespace tideline::streams {

// What a stream reads: a camera, or a test's frames.
using OpenCamera = std::function<Result<std::unique_ptr<camera::FrameReader>>(const camera::CameraSettings& settings)>;
Result<std::unique_ptr<camera::FrameReader>> open_camera(const camera::CameraSettings& settings);

// What all streams of a node have in common. It outlives them.
struct StreamPlace {
  std::string node;
  Address address;  // where the node itself is called
  Transport& transport;
  const NamedCameras& cameras;
  const OpenCamera& open;
  StreamStore& store;
  NodeSinks& sinks;
  std::function<void()> has_news;
};

class CameraStream {
 public:
  CameraStream(const StreamPlace& place, StreamStore::Stream begins);
  ~CameraStream() { stop(Nanos(0)); }
  CameraStream(const CameraStream&) = delete;
  CameraStream& operator=(const CameraStream&) = delete;

  // Installs its plan and goes on with it. After an error it goes on as before, or not at all if it has just been made.
  Status start(const StreamStore::Stream& next);
  // The same without waiting: as soon as its plan or its fall-back plan can be installed.
  void resume();
  // Ends everything; nothing can be started after it. Requests under way have so long for their answers.
  void stop(Nanos patience);

  struct State {
    std::string name;            // of the camera
    camera::CameraState camera;  // its trouble may also be that no plan can be installed
    bool lacks_plan = false;     // a node has lost a segment
    bool is_on_fallback = false;
    bool lacks_fallback = false;
  };
  State state() const;

 private:
  class Current;
  using Begun = std::shared_ptr<const StreamStore::Stream>;
  struct Plans {
    std::shared_ptr<StreamPlan> first = {};       // null: none is installed
    std::shared_ptr<FallbackExecutor> both = {};  // null: there is no fall-back plan
    std::shared_ptr<Executor> executor() const {
      if (both) return both;
      return first ? first->executor() : nullptr;
    }
  };
  // What must be installed for a change to succeed.
  enum class Start : std::uint8_t { kFirstPlan, kAnyPlan };
  // With change_mutex_:
  Status change(const Begun& next, Start start);
  Status try_change(const Begun& next, Start start);
  // Whether the present plan may hold the shares that the requested one was refused.
  bool lacks_room(const Status& changed, const StreamStore::Stream& next) const;
  // Make before break for that case: `next` runs without shares until the present plan has ended.
  Status hand_over(const Begun& next);
  Result<Plans> install(const StreamStore::Stream& stream, Start start);

  bool lacks_segment() const;  // with mutex_
  Result<std::unique_ptr<camera::FrameReader>> open(const wire::StartStream& request, const camera::FrameDemand& demand) const;
  Status start_pipeline();
  // Nothing if there is a plan to send by. Otherwise tries to install it; after a failure, when to try again.
  std::optional<SteadyTime> prepare();
  void store(Completion& done);

  const StreamPlace& place_;
  const Sha256 id_;
  CancelToken stop_;         // nothing new
  CancelToken give_up_;      // nor what is in flight
  std::mutex change_mutex_;  // held while a plan is installed
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  Begun now_;
  Plans plans_;
  std::shared_ptr<camera::FrameReader> camera_;
  std::shared_ptr<SourceGates> gates_;          // null: there are none
  std::shared_ptr<StreamPublisher> publisher_;  // null: the stream has no sinks
  std::optional<Error> trouble_;                // why there is no plan
  std::uint64_t key_frame_ = 0;                 // the number of the last request whose video began with a key frame
  int plans_missing_ = 0;                       // requests in a row whose stages were not there
  std::shared_ptr<Pipeline> pipeline_;
  // Of the pipeline's source:
  Backoff install_backoff_{std::chrono::seconds(1), std::chrono::seconds(30)};
  LogLimit refusal_log_;

  ThreadPool pool_;
};

}  // namespace tideline::streams
