// VideoHop: the streams of a stage whose requests arrive or leave as images in the codec h264, or as a bottleneck's codes in
// raw+range. Thread-safe.
//
// Inside a node such a frame is an encoded tensor in the raw scheme. It becomes a packet only as it is written to the connection,
// and a frame again as soon as it is read. So a request that is cancelled or expires in any queue leaves no gap in the stream.
#pragma once

#include <atomic>
#include <memory>
#include <optional>

#include "core/base/mutex.h"
#include "core/codec/code_stream.h"
#include "node/daemon/stage.h"
#include "runtime/camera/scaled_video.h"

namespace tideline {

class VideoHop {
 public:
  // Null if the stage has no such codec, or only forwards video. kUnsupported: this node cannot code video.
  static Result<std::shared_ptr<VideoHop>> open(const wire::ProgramStage& program, double slowdown);
  VideoHop(const wire::ProgramStage& program, double slowdown);

  bool encodes() const { return is_scaled_video(codec_out_) || sends_codes(); }
  // The stage then leaves the packing of its outputs to encode().
  bool sends_codes() const { return code_out_.has_value(); }

  // Replaces the code or the first image by a packet. Returns the packet's number, from 1; 0 if there is no packet. `quantiser`:
  // as in wire::Run. Another `connection` than last time gets a key frame. REQUIRES: encodes().
  Result<std::uint64_t> encode(TensorSet& tensors, std::uint64_t connection, std::uint8_t quantiser);
  // The receiver may have missed that packet. The next one is a key frame, unless one has followed it already.
  void report_loss(std::uint64_t packet);
  // Of the last request that left.
  std::uint64_t recent_bytes() const { return recent_bytes_; }

  // Replaces a packet, if there is one, by its frame.
  Status decode(TensorSet& tensors);

 private:
  // Returns the number of the next packet, and restarts the encoders if that has to be a key frame.
  std::uint64_t next_packet(std::uint64_t connection) TIDELINE_REQUIRES(encoder_mutex_);
  Result<std::uint64_t> encode_image(TensorSet& tensors, std::uint64_t connection, std::uint8_t quantiser);
  Result<std::uint64_t> encode_code(TensorSet& tensors, std::size_t at, std::uint64_t connection);
  Status decode_image(TensorSet& tensors);
  Status decode_code(TensorSet& tensors);

  const Codec codec_in_, codec_out_;
  const std::optional<std::size_t> code_out_;  // the position of a bottleneck's code among the outputs
  const double slowdown_;
  std::atomic<std::uint64_t> newest_loss_{0}, recent_bytes_{0};
  Mutex encoder_mutex_, decoder_mutex_;
  std::uint64_t connection_ TIDELINE_GUARDED_BY(encoder_mutex_) = 0;
  std::uint64_t packets_ TIDELINE_GUARDED_BY(encoder_mutex_) = 0;
  std::uint64_t key_packet_ TIDELINE_GUARDED_BY(encoder_mutex_) = 0;  // the first one after the last restart
  camera::ScaledVideo encoder_ TIDELINE_GUARDED_BY(encoder_mutex_);
  camera::ScaledVideo decoder_ TIDELINE_GUARDED_BY(decoder_mutex_);
  CodeStream code_encoder_ TIDELINE_GUARDED_BY(encoder_mutex_);
  CodeStream code_decoder_ TIDELINE_GUARDED_BY(decoder_mutex_);
};

}  // namespace tideline
