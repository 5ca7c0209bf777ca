// VideoHop: the video streams of a stage whose requests arrive or leave in the codec h264. Thread-safe.
//
// Inside a node such an image is an encoded tensor in the raw scheme. It becomes a packet only as it is written to the
// connection, and an image again as soon as it is read. So a request that is cancelled or expires in any queue leaves no gap in
// the stream.
#pragma once

#include <atomic>
#include <memory>

#include "core/base/mutex.h"
#include "node/daemon/stage.h"
#include "runtime/camera/scaled_video.h"

namespace tideline {

class VideoHop {
 public:
  // Null if the stage has no such codec, or only forwards its packets. kUnsupported: this node cannot code video.
  static Result<std::shared_ptr<VideoHop>> open(const wire::ProgramStage& program, double slowdown);
  VideoHop(const wire::ProgramStage& program, double slowdown);

  bool encodes() const { return is_scaled_video(codec_out_); }
  // Replaces the first image by a packet. `connection` identifies where it is about to be written: another one than last time
  // gets a key frame. Returns the packet's number, from 1; 0 if there is no image. `quantiser`: as in wire::Run.
  // REQUIRES: encodes().
  Result<std::uint64_t> encode(TensorSet& tensors, std::uint64_t connection, std::uint8_t quantiser);
  // The receiver may have missed that packet. The next one is a key frame, unless one has followed it already.
  void report_loss(std::uint64_t packet);
  // Of the last request that left.
  std::uint64_t recent_bytes() const { return recent_bytes_; }

  // Replaces a packet, if there is one, by its image.
  Status decode(TensorSet& tensors);

 private:
  const Codec codec_out_;
  const bool decodes_;
  const double slowdown_;
  std::atomic<std::uint64_t> newest_loss_{0}, recent_bytes_{0};
  Mutex encoder_mutex_, decoder_mutex_;
  std::uint64_t connection_ TIDELINE_GUARDED_BY(encoder_mutex_) = 0;
  std::uint64_t packets_ TIDELINE_GUARDED_BY(encoder_mutex_) = 0;
  std::uint64_t key_packet_ TIDELINE_GUARDED_BY(encoder_mutex_) = 0;  // the first one after the last restart
  camera::ScaledVideo encoder_ TIDELINE_GUARDED_BY(encoder_mutex_);
  camera::ScaledVideo decoder_ TIDELINE_GUARDED_BY(decoder_mutex_);
};

}  // namespace tideline
