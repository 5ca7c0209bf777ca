// CameraStream: a task that this node hosts. Its source is a camera, a microphone, a sensor, or the crops of another stream. The
// node installs the plan over loopback in a session of its own, as any caller would, so stages, shares and deadlines work as
// usual.
//
// It is the source and the executor of a Pipeline, whose results go to the store and to the node's sinks. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "core/base/backoff.h"
#include "core/base/log.h"
#include "core/base/memory_budget.h"
#include "node/streams/cameras_file.h"
#include "node/streams/node_feeds.h"
#include "node/streams/node_sinks.h"
#include "node/streams/stream_store.h"
#include "runtime/camera/camera.h"
#include "runtime/deploy/stream_routes.h"
#include "runtime/gating/source_gates.h"
#include "runtime/pipeline/live_source.h"
#include "runtime/pipeline/pipeline.h"

namespace tideline::streams {

class StreamBudget;

// What a stream reads: a camera, or a test's frames.
using OpenCamera = std::function<Result<std::unique_ptr<camera::FrameReader>>(const camera::CameraSettings& settings)>;
Result<std::unique_ptr<camera::FrameReader>> open_camera(const camera::CameraSettings& settings);

// What the daemon would enforce, for the device of private inference, which computes and calls outside it. As in NodeOptions.
struct DeviceLimits {
  std::vector<std::string> allow_next = {};
  std::shared_ptr<MemoryBudget> memory = nullptr;
};

// What all streams of a node have in common. It outlives them.
struct StreamPlace {
  std::string node;
  Address address;  // where the node itself is called
  Transport& transport;
  const NamedCameras& cameras;
  const OpenCamera& open;
  StreamStore& store;
  NodeSinks& sinks;
  NodeFeeds& feeds;
  const DeviceLimits& device_limits;
  int workers = 1;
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
    std::vector<std::byte> counts = {};  // write_source_counts() or write_check_report()
  };
  State state() const;

 private:
  class Current;
  class Routes;
  using Begun = std::shared_ptr<const StreamStore::Stream>;
  // What must be installed for a change to succeed.
  enum class Start : std::uint8_t { kFirstPlan, kAnyPlan, kWithoutShares };
  // What outlasts a change of the plan.
  struct Hosted {
    StreamProgram program = {};  // without its terms for the dispatcher and its budget
    std::shared_ptr<void> private_memory = nullptr;
    std::shared_ptr<FeedLease> windows = nullptr;  // of sound or readings
    std::shared_ptr<CropFeed> crops = nullptr;     // that it sends or takes
    SteadyTime since = std::chrono::steady_clock::now();

    // Another stream of the task has replaced its feed.
    bool is_stale() const { return windows && windows->feed().is_closed(); }
  };
  // With change_mutex_:
  Status change(const Begun& next, Start start);
  Status try_change(const Begun& next, Start start);
  Result<std::shared_ptr<const Hosted>> host(const StreamStore::Stream& next, StreamProgram program, double rate_hz) const;
  // Has the crops of the first task sent here.
  Status take_crops();

  bool lacks_segment() const;  // with mutex_
  // Whether plans are installed, and none of them has left the accuracy budget. With mutex_.
  bool has_usable_plans() const;
  Result<std::unique_ptr<camera::FrameReader>> open(const wire::StartStream& request, std::uint64_t interval_us,
                                                    const camera::FrameDemand& demand) const;
  Status start_pipeline();
  PipelineOptions pipeline_options();
  // Nothing if there is a plan to send by. Otherwise tries to install it; after a failure, when to try again.
  std::optional<SteadyTime> prepare();
  void store(Completion& done);
  // A window has returned to its queue, and waits for a plan that works.
  void note_retry(const Error& error);

  const StreamPlace& place_;
  const Sha256 id_;
  // Frames that no stored result has reported yet.
  const std::shared_ptr<std::atomic<std::uint64_t>> dropped_ = std::make_shared<std::atomic<std::uint64_t>>(0);
  CancelToken stop_;         // nothing new
  CancelToken give_up_;      // nor what is in flight
  std::mutex change_mutex_;  // held while a plan is installed
  StreamRoutes routes_;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  Begun now_;
  std::uint64_t interval_us_ = 0;    // between the frames that are taken; the plan may guarantee fewer
  std::shared_ptr<Executor> plans_;  // null: none is installed
  std::shared_ptr<const Hosted> hosted_;
  std::shared_ptr<camera::FrameReader> camera_;
  std::shared_ptr<SourceGates> gates_;            // null: there are none
  std::shared_ptr<StreamBudget> budget_;          // null: the task has none
  std::optional<HostedDispatch> terms_;           // of the installed plans
  std::shared_ptr<const EventSource> publisher_;  // null: the stream has no sinks
  std::optional<Error> trouble_;                  // why there is no plan
  std::optional<Error> outage_;                   // why windows wait
  std::uint64_t key_frame_ = 0;                   // the number of the last request whose video began with a key frame
  int plans_missing_ = 0;                         // requests in a row whose stages were not there
  bool was_refused_ = false;                      // a later plan, which may have lowered the shares of `now_`
  std::shared_ptr<Pipeline> pipeline_;
  std::shared_ptr<Pipeline> crop_pipeline_;  // of a second task, whose `pipeline_` only retries the installation
  // Of the pipeline's source:
  Backoff install_backoff_{std::chrono::seconds(1), std::chrono::seconds(30)};
  SteadyTime install_at_;
  LogLimit refusal_log_;

  ThreadPool pool_;
};

}  // namespace tideline::streams
