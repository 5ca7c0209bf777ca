// A camera's own packets, kept beside the pictures that are decoded from them, so that another node can decode the same picture
// (docs/internals/formats/sources.md#forwarding-video).
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/units.h"
#include "core/endpoints/camera_load.h"

namespace tideline::camera {

// The packets of one picture, from its key frame to the last one that its decoder had read. A value.
struct FrameVideo {
  std::uint64_t first = 0;                                       // the stream's number of the key frame
  std::uint64_t shown = 0;                                       // that of the picture
  std::vector<std::shared_ptr<const std::string>> packets = {};  // each a piece of one frame (video_piece.h)

  std::uint64_t end() const { return first + packets.size(); }
  // The piece for a decoder that expects the packet `next`, and afterwards expects end(). Nothing if it has all packets already.
  // `scale`: as in VideoPiece.
  std::optional<std::string> piece(std::optional<std::uint64_t> next, std::string_view scale) const;
};

// The recent packets of one stream, and its bit rate. Not thread-safe.
class VideoHistory {
 public:
  // `piece`: one frame. After a gap, an invalid piece or too long a group, packets are ignored up to the next key frame.
  void add(std::string piece, SteadyTime now);
  // Null if a packet of that picture is missing. Pictures come in the order in which they are shown.
  std::shared_ptr<const FrameVideo> video_of(std::uint64_t shown);
  // Over whole groups of pictures. Nothing during the first seconds.
  std::optional<VideoRate> rate() const;

 private:
  struct Packet {
    std::shared_ptr<const std::string> piece;
    bool is_key = false;
  };
  void measure(std::size_t bytes, bool is_key, SteadyTime now);
  void drop_before(std::size_t position);

  std::deque<Packet> packets_;  // from a key frame on
  std::uint64_t first_ = 0;
  std::size_t bytes_ = 0;
  std::optional<SteadyTime> key_at_;
  double group_bytes_ = 0;  // since then
  // Sums in which older groups fade.
  double sum_bytes_ = 0, sum_seconds_ = 0, sum_key_bytes_ = 0, sum_keys_ = 0;
};

}  // namespace tideline::camera
