// CameraStream: one camera of this node whose pictures are answered under a plan. The node is its own caller: it installs the
// plan over loopback in a session of its own, as any caller would, so that stages, shares and deadlines need no second way.
//
// A thread takes the newest picture when a request is due and sends it, another one waits for answers and keeps them.
// Thread-safe.
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "core/base/backoff.h"
#include "net/client/client.h"
#include "node/streams/cameras_file.h"
#include "node/streams/stream_gates.h"
#include "node/streams/stream_store.h"
#include "runtime/camera/camera.h"

namespace tideline::streams {

// What a stream reads: a camera, or a test's pictures. The functions are those of camera::Camera.
class PictureSource {
 public:
  virtual ~PictureSource() = default;
  virtual std::optional<camera::Frame> wait(SteadyTime deadline, const CancelToken& cancel) = 0;
  virtual camera::CameraState state() const = 0;
  virtual void begin_anew() {}
};
using OpenCamera = std::function<Result<std::unique_ptr<PictureSource>>(const camera::CameraSettings& settings)>;
Result<std::unique_ptr<PictureSource>> open_camera(const camera::CameraSettings& settings);

// What all streams of a node have in common. It outlives them.
struct StreamPlace {
  std::string node;
  Address address;  // where the node itself is called
  Transport& transport;
  const NamedCameras& cameras;
  const OpenCamera& open;
  StreamStore& store;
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
  // The same without waiting: as soon as the nodes of its plan let it.
  void resume();
  // Ends everything; nothing can be started after it. Requests under way have so long for their answers.
  void stop(Nanos patience);

  struct State {
    std::string name;            // of the camera
    camera::CameraState camera;  // its trouble may also be that no plan can be installed
    bool lacks_plan = false;     // a node has lost a segment
  };
  State state() const;

 private:
  struct UnderWay {
    std::shared_ptr<ClusterClient> client;
    std::unique_ptr<ClusterClient::Ticket> ticket;
    std::optional<Error> failed;  // it was not sent
    std::uint64_t sequence = 0;   // of this object's requests; the store numbers the results
    wire::StreamAnswer answer;
    SteadyTime arrived;
    std::string picture;
    bool is_video = false;
    std::shared_ptr<StreamGates> gates;  // null: nothing looks at the picture
    StreamGates::Way way;
  };
  using Begun = std::shared_ptr<const StreamStore::Stream>;
  Status change(const Begun& next);
  Result<std::unique_ptr<PictureSource>> open(const wire::StartStream& request) const;
  Result<std::shared_ptr<ClusterClient>> install(const StreamStore::Stream& next);
  Status begin_threads();
  void send_pictures();
  void keep_answers();
  // Whether there is a plan to send by; tries to install it if not, and waits after that has failed.
  bool is_ready();
  void send(const StreamStore::Stream& stream, const std::string& picture, UnderWay& request) const;
  void finish(UnderWay& request);

  const StreamPlace& place_;
  const Sha256 id_;
  CancelToken stop_;         // nothing new
  CancelToken give_up_;      // nor what is under way
  std::mutex change_mutex_;  // held while a plan is installed
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable changed_;
  Begun now_;
  Cluster cluster_;  // as the client has it
  std::shared_ptr<ClusterClient> client_;
  std::shared_ptr<PictureSource> camera_;
  std::shared_ptr<StreamGates> gates_;  // null: there are none
  std::deque<UnderWay> under_way_;
  std::size_t in_flight_ = 0;       // those, and the one whose answer is waited for
  std::optional<Error> trouble_;    // why there is no plan
  std::uint64_t key_sequence_ = 0;  // the last request whose video began with a key frame
  int plans_missing_ = 0;           // requests in a row whose stages were not there
  // Of the thread that sends:
  Backoff install_backoff_{std::chrono::seconds(1), std::chrono::seconds(30)};
  std::uint64_t requests_ = 0;

  std::thread sending_, keeping_;
};

}  // namespace tideline::streams
