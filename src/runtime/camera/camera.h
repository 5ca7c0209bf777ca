// Camera: pictures of an IP camera, a V4L2 device or a video file, read by a program of its own (apps/tideline-camera) that may
// die of a hostile stream without harm. It asks a camera that is gone again for ever, with growing pauses, and keeps the newest
// frame only. The same program reads sound, which goes to a listener without loss.
//
//   TIDELINE_TRY(const auto camera, Camera::open({.address = "rtsp://192.0.2.30/stream1", .rate_hz = 5}));
//   while (const auto frame = camera->wait(deadline, cancel)) use(frame->bytes);
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "core/endpoints/camera_address.h"
#include "core/endpoints/source_health.h"
#include "runtime/camera/frame_reader.h"
#include "runtime/camera/sound_block.h"

namespace tideline::camera {

struct CameraSettings {
  std::string address;      // rtsp://.., http(s)://.. (MJPEG or snapshots), /dev/videoN, a video file; as written, with ${NAME}
  double rate_hz = 0;       // frames that are wanted per second; 0: all of them, of snapshots one
  bool key_frames = false;  // only those: cheap to decode
  bool video = false;       // frames as the camera sends them, where somebody else can decode them
  // Without a usable frame for this long the camera is away; without any progress it is reconnected.
  std::chrono::milliseconds timeout = kDefaultTimeout;
  bool logs = true;           // one line when an outage begins and one when it ends; off where the caller reports outages itself
  std::string hwaccel = {};   // core/endpoints/hwaccel.h; empty: software decoding
  FrameDemand demand = {};    // until want() replaces it
  bool sound = false;         // the audio track instead of pictures; the address may then be alsa:DEVICE or an audio file too
  bool real_time = true;      // false: a file is read as fast as its frames or its sound are taken, and nothing is skipped
  std::uint32_t channel = 0;  // of sound, from 1; 0: the mean of all
  bool keeps_video =
      false;  // Pictures come with the packets that they were decoded from. Only in real time, and without `video`.
};

// `address`: as written, with ${NAME}.
bool is_video_file(std::string_view address);
// For `drop: none`: the settings with which a video file delivers every frame, with the times of the recording. Those of a camera
// are returned as they are.
CameraSettings with_every_frame(CameraSettings settings);

// The longest time that a healthy camera with these settings takes for a frame.
Nanos frame_gap_max(const CameraSettings& settings);

// Thread-safe. Has one thread and one child process, which end with it.
class Camera final : public FrameReader {
 public:
  // Returns at once; the first frame comes later, or `state().trouble`. kInvalidArgument: no such kind of address; kNotFound: no
  // such file; kUnsupported: this installation reads no cameras. `listener` takes the sound, and must outlive the camera;
  // state() then counts blocks as frames. REQUIRES: a listener exactly if `settings.sound`.
  static Result<std::unique_ptr<Camera>> open(CameraSettings settings, SoundListener* listener = nullptr);
  Camera(const Camera&) = delete;
  Camera& operator=(const Camera&) = delete;
  ~Camera() override;

  // The newest frame that nobody has taken; never waits.
  std::optional<Frame> take();
  std::optional<Frame> wait(SteadyTime deadline, const CancelToken& cancel) override;
  CameraState state() const override;
  bool is_lossless() const override;
  void begin_anew() override;
  void want(const FrameDemand& demand) override;
  // Has the camera's thread call `observer` after each change, and at least once a second while the program runs. Once.
  void observe(std::function<void()> observer);
  // If the camera has refused the login, ends the long wait for the next attempt (login_retry.h).
  void retry_login();

 private:
  class Reader;
  explicit Camera(std::unique_ptr<Reader> reader);
  std::unique_ptr<Reader> reader_;
};

}  // namespace tideline::camera
