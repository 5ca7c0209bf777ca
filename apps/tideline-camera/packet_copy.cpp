#include "packet_copy.h"

#include <algorithm>

#include "core/endpoints/camera_limits.h"

namespace tideline::camera {
namespace {

// Twice the frames that H.264 and H.265 may hold back.
constexpr std::size_t kRecentPacketsMax = 32;

}  // namespace

void PacketCopy::add(const AVPacket& packet, Teller& teller) {
  const std::uint64_t number = pieces_.next();
  const auto piece = pieces_.piece_of(packet);
  // The parent sees the gap in the numbers.
  if (!piece || piece->size() > limits::kVideoGroupBytesMax) return recent_.clear();
  if ((packet.flags & AV_PKT_FLAG_KEY) != 0) key_pts_ = packet.pts;
  recent_.push_back({packet.pts, number, packet.pts < key_pts_});
  if (recent_.size() > kRecentPacketsMax) recent_.pop_front();
  teller.video(*piece, false, 0);
}

std::optional<std::uint64_t> PacketCopy::number_of(const AVFrame& frame, bool reorders) const {
  if (recent_.empty()) return std::nullopt;
  if (!reorders) return recent_.back().pts == frame.pts ? std::optional(recent_.back().number) : std::nullopt;
  if (frame.pts == AV_NOPTS_VALUE || std::ranges::count(recent_, frame.pts, &Sent::pts) != 1) return std::nullopt;
  const Sent& sent = *std::ranges::find(recent_, frame.pts, &Sent::pts);
  return sent.precedes_key ? std::nullopt : std::optional(sent.number);
}

}  // namespace tideline::camera
