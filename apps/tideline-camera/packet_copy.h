// PacketCopy: passes every packet of a stream on to the parent, and says from which of them each decoded picture comes
// (runtime/camera/frame_video.h). Not thread-safe.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <utility>

#include "hand_on.h"
#include "teller.h"

namespace tideline::camera {

class PacketCopy {
 public:
  explicit PacketCopy(HandOn pieces) : pieces_(std::move(pieces)) {}

  void add(const AVPacket& packet, Teller& teller);
  // The number of the frame's packet. Nothing if that is uncertain, or if the frame needs packets from before its key frame.
  // `reorders`: the decoder holds frames back.
  std::optional<std::uint64_t> number_of(const AVFrame& frame, bool reorders) const;

 private:
  struct Sent {
    std::int64_t pts = 0;
    std::uint64_t number = 0;
    bool precedes_key = false;  // it is shown before the key frame that it follows
  };

  HandOn pieces_;
  std::deque<Sent> recent_;
  std::int64_t key_pts_ = AV_NOPTS_VALUE;
};

}  // namespace tideline::camera
