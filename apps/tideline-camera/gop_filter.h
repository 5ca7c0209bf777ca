// GopFilter: decides which packets of a video are decoded. Frames depend on each other within a group of pictures (GOP), so once
// one is skipped, all up to the next key frame are. Not thread-safe.
//
// Where key frames come often enough for the rate, only they are decoded. Their distance is only known from the past, so the
// packets between them are kept, and decoded after all when a key frame is overdue, or would space the frames unevenly.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "core/base/units.h"
#include "ffmpeg.h"
#include "runtime/camera/camera.h"
#include "runtime/camera/frame_rules.h"

namespace tideline::camera {

class GopFilter {
 public:
  explicit GopFilter(const CameraSettings& settings);

  enum class Use : std::uint8_t {
    kSkip,
    kDecode,
    kDecodeAlone,  // a key frame whose followers will be skipped
    kCatchUp,      // decode take_kept() first
  };
  // `seconds`: the packet's time in the stream. `is_behind`: this machine does not keep up with the stream.
  Use judge(const AVPacket& packet, double seconds, const Pace& pace, bool is_behind);
  // The packets before the current one, from their key frame on.
  std::vector<Owned<AVPacket>> take_kept();
  // Skips everything up to the next key frame.
  void await_key();
  bool has_seen_key() const { return last_key_.has_value(); }

 private:
  Use judge_key(const AVPacket& packet, double seconds, const Pace& pace);
  void keep(const AVPacket& packet);

  const bool only_keys_;
  const SteadyTime keyless_from_;  // some cameras refresh their pictures strip by strip and never send a key frame
  bool needs_key_ = true;
  std::optional<double> last_key_;
  double key_interval_ = 0;
  std::vector<Owned<AVPacket>> kept_;
  std::size_t kept_bytes_ = 0;
};

}  // namespace tideline::camera
