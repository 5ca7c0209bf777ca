#include "gop_filter.h"

#include <cmath>
#include <utility>

#include "core/endpoints/camera_limits.h"

namespace tideline::camera {
namespace {

// A key frame is overdue after this many of the last key frame intervals.
constexpr double kOverdue = 1.25;
// Shares of the interval between wanted frames: by how much a gap may be shorter, and the error of a camera's clock.
constexpr double kGapShortfallMax = 0.1, kClockError = 0.02;

// Admission assumes evenly spaced frames. Key frames every 5 s would give one frame in 6.7 s as gaps of 5, 5 and 10 s.
bool keys_keep_pace(double interval, double key_interval) {
  return std::fmod((1 + kClockError) * interval, key_interval) <= (kGapShortfallMax + kClockError) * interval;
}

}  // namespace

GopFilter::GopFilter(const CameraSettings& settings)
    : only_keys_(settings.key_frames), keyless_from_(std::chrono::steady_clock::now() + settings.timeout) {}

GopFilter::Use GopFilter::judge(const AVPacket& packet, double seconds, const Pace& pace, bool is_behind) {
  if ((packet.flags & AV_PKT_FLAG_KEY) != 0) return judge_key(packet, seconds, pace);
  if (!last_key_) return std::chrono::steady_clock::now() > keyless_from_ ? Use::kDecode : Use::kSkip;
  if (is_behind) await_key();
  if (needs_key_) return Use::kSkip;
  if (kept_.empty()) return Use::kDecode;
  const bool is_overdue = std::abs(seconds - *last_key_) > kOverdue * key_interval_;
  const bool is_needed = !pace.is_early(seconds) && (is_overdue || !keys_keep_pace(pace.interval(), key_interval_));
  if (is_needed || kept_.size() >= limits::kVideoPieceFramesMax || kept_bytes_ > limits::kVideoGroupBytesMax)
    return Use::kCatchUp;
  keep(packet);
  return Use::kSkip;
}

GopFilter::Use GopFilter::judge_key(const AVPacket& packet, double seconds, const Pace& pace) {
  if (last_key_) key_interval_ = seconds - *last_key_;
  last_key_ = seconds;
  (void)take_kept();
  needs_key_ = only_keys_;
  if (!only_keys_) {
    if (key_interval_ <= 0 || pace.interval() < key_interval_) return Use::kDecode;
    keep(packet);
  }
  return pace.is_early(seconds) ? Use::kSkip : Use::kDecodeAlone;
}

void GopFilter::keep(const AVPacket& packet) {
  Owned<AVPacket> copy(av_packet_clone(&packet));
  if (!copy) return await_key();
  kept_.push_back(std::move(copy));
  kept_bytes_ += static_cast<std::size_t>(packet.size);
}

std::vector<Owned<AVPacket>> GopFilter::take_kept() {
  kept_bytes_ = 0;
  return std::exchange(kept_, {});
}

void GopFilter::await_key() {
  (void)take_kept();
  needs_key_ = true;
}

}  // namespace tideline::camera
