// Session: the state of one attempt to read a camera. Not thread-safe.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "ffmpeg.h"
#include "hardware.h"
#include "key_check.h"
#include "orders.h"
#include "runtime/camera/frame_rules.h"
#include "teller.h"

namespace tideline::camera {

// How an attempt has ended.
struct End {
  enum class Kind : std::uint8_t {
    kFailed,
    kTimedOut,
    kLoginRefused,
    kStill,  // the pictures repeat: reconnect at once; no outage
    kOver,   // a file: another attempt would give nothing new
  };
  std::string why;  // one sentence without the address; empty: nothing is wrong
  Kind kind = Kind::kFailed;
  std::chrono::seconds retry_after{0};  // as the camera asks
  bool is_mute = false;                 // the stream was open, and no packet came until the timeout
};

class Session {
 public:
  // `start_timeout` replaces the timeout of the settings until the first frame.
  Session(const CameraSettings& settings, AddressKind kind, Teller& teller, Orders& orders, Hardware& hardware,
          Stillness& stillness, KeyCheck& key_check, std::chrono::milliseconds start_timeout);

  const CameraSettings& settings() const { return settings_; }
  AddressKind kind() const { return kind_; }
  Teller& teller() { return teller_; }
  Orders& orders() { return orders_; }
  Hardware& hardware() { return hardware_; }
  Stillness& stillness() { return stillness_; }
  KeyCheck& key_check() { return key_check_; }

  // The camera has sent something that may lead to a frame: the timeout starts again.
  void progress();
  // A frame has gone to the teller.
  void delivered();
  // Reports input that is no usable frame. `frames`: how many were lost.
  void reject(std::string_view why, int frames = 1);

  // Whether the attempt is to be given up, for lack of progress or of frames. Once true it stays true. To be called often.
  bool has_timed_out();
  // The same for FFmpeg, which polls it while it waits.
  AVIOInterruptCB interrupt();
  // Nothing unless has_timed_out() has returned true.
  const std::optional<End>& timeout() const { return timeout_; }
  void sleep_until(SteadyTime then);

  SteadyTime started() const { return started_; }
  const std::optional<SteadyTime>& first_frame() const { return first_frame_; }
  SteadyTime last_frame() const { return last_frame_; }  // the start, if there was none

 private:
  const CameraSettings& settings_;
  const AddressKind kind_;
  Teller& teller_;
  Orders& orders_;
  Hardware& hardware_;
  Stillness& stillness_;
  KeyCheck& key_check_;
  const std::chrono::milliseconds start_timeout_;
  const SteadyTime started_ = std::chrono::steady_clock::now();
  std::optional<SteadyTime> progress_;
  std::optional<SteadyTime> first_frame_;
  SteadyTime last_frame_ = started_;
  std::string rejected_;  // the latest reason since the last frame
  std::optional<End> timeout_;
};

}  // namespace tideline::camera
