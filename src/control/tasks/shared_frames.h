// SharedFrames: one camera, or one command that writes pictures, for all tasks that look at it. Each of them sees every frame
// that is the newest when it asks.
//
// A camera that is away is asked again for ever, and a command that ends is started again, with a growing delay. A command
// that writes no frame for its timeout is away, but keeps running. Thread-safe. A command has a thread. It ends within a
// second. A video file starts when a reader first waits, so that its beginning is not lost while a task is deployed.
//
//   TIDELINE_TRY(const auto frames, SharedFrames::open(task.frames, task.rate_hz));
//   if (const auto frame = frames->reader()->wait(deadline, cancel)) use(frame->bytes);
#pragma once

#include <condition_variable>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "planning/fleet/frame_origin.h"
#include "runtime/camera/camera.h"
#include "runtime/pipeline/listeners.h"

namespace tideline::fleet {

class SharedFrames : public std::enable_shared_from_this<SharedFrames> {
 public:
  // Gets every frame, on the reading thread. While it blocks, the source waits.
  class Listener {
   public:
    virtual ~Listener() = default;
    virtual void on_frame(const camera::Frame& frame) = 0;
  };

  // Returns at once. `rate_hz`: what those want together that want most. kInvalidArgument for an address that is none, a part of
  // which the environment lacks; kNotFound for a file that is not there. REQUIRES: an origin of kind kAddress or kCommand.
  // `demand` holds until a reader states one; then the camera makes what all readers want together.
  // `defers_command`: it runs from start() on, or from a reader's first wait.
  static Result<std::shared_ptr<SharedFrames>> open(const FrameOrigin& origin, double rate_hz,
                                                    const camera::FrameDemand& demand = {}, bool defers_command = false);
  ~SharedFrames();
  SharedFrames(const SharedFrames&) = delete;
  SharedFrames& operator=(const SharedFrames&) = delete;

  double rate_hz() const { return rate_hz_; }
  std::chrono::milliseconds timeout() const { return timeout_; }
  // For one task. It keeps this object.
  std::shared_ptr<camera::FrameReader> reader();
  camera::CameraState state() const;
  Listeners<Listener>& listeners() { return listeners_; }
  void start();
  // As Camera::retry_login().
  void retry_login();

 private:
  class Reader;
  SharedFrames(std::string command, std::unique_ptr<camera::Camera> camera, double rate_hz, std::chrono::milliseconds timeout)
      : command_(std::move(command)), camera_(std::move(camera)), rate_hz_(rate_hz), timeout_(timeout) {}
  // False: this object is being destroyed.
  bool await_start();
  // Waits for a reader, then opens the file. False: that has failed, or this object is being destroyed.
  bool start_video(const camera::CameraSettings& settings);
  void watch_camera();
  // On the camera's thread.
  void take_from(camera::Camera& camera);
  void watch_command();
  // One life of the command; why it has ended.
  std::string run_command(camera::SourceHealth& health);
  // `skipped`: CameraState::skipped with this frame.
  void publish(camera::Frame frame, std::uint64_t skipped = 0);
  // Null: that reader has gone.
  void set_demand(const Reader* reader, const camera::FrameDemand* demand);
  // REQUIRES: mutex_ is held.
  void pass_on_demands();
  void set_outage(std::optional<camera::Outage> outage);

  const std::string command_;               // empty: a camera
  std::unique_ptr<camera::Camera> camera_;  // of a video, set by thread_ with mutex_
  const double rate_hz_;
  const std::chrono::milliseconds timeout_;
  std::uint64_t taken_ = 0;  // of the camera's thread
  CancelToken stop_;
  Listeners<Listener> listeners_;
  mutable std::mutex mutex_;
  std::condition_variable_any changed_;
  // Guarded by mutex_:
  std::shared_ptr<const camera::Frame> newest_;
  bool is_awaited_ = false;
  camera::CameraState state_;
  std::map<const Reader*, camera::FrameDemand> demands_;
  std::thread thread_;
};

}  // namespace tideline::fleet
