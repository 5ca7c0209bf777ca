// Hardware: decoding on the device that `hwaccel` names. After the first failure it is given up for the life of the process, with
// one warning, and software decodes. Not thread-safe.
#pragma once

#include <string>
#include <string_view>
#include <utility>

#include "ffmpeg.h"
#include "teller.h"

namespace tideline::camera {

inline constexpr std::string_view kSendsJpegs = "the camera sends JPEGs, which the nodes decode";

class Hardware {
 public:
  // `setting`: empty for software decoding. `teller` must outlive it.
  Hardware(std::string setting, Teller& teller) : setting_(std::move(setting)), teller_(teller) {}
  Hardware(const Hardware&) = delete;
  Hardware& operator=(const Hardware&) = delete;

  // Before avcodec_open2(). The decoder must not outlive this.
  void attach(AVCodecContext& decoder, const AVCodec& codec);
  // The frame with its pixels in main memory, valid until the next call. Null if the device does not return them.
  const AVFrame* download(const AVFrame& frame);
  // Counts a key frame that could not be decoded. A device that has decoded nothing yet is given up after a few.
  void key_frame_failed();
  // Whether that decoder has to be replaced, because it uses the device that was given up.
  bool has_failed(const AVCodecContext& decoder) const { return setting_.empty() && decoder.pix_fmt == format_ && device_; }
  // Does nothing without a setting.
  void give_up(std::string_view why);

 private:
  static AVPixelFormat choose_format(AVCodecContext* decoder, const AVPixelFormat* formats);

  std::string setting_;  // empty once it is given up
  Teller& teller_;
  Owned<AVBufferRef> device_;
  AVPixelFormat format_ = AV_PIX_FMT_NONE;  // of frames on the device
  Owned<AVFrame> downloaded_;
  int failures_ = 0;
};

}  // namespace tideline::camera
