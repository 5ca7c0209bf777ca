#include "runtime/camera/frame_video.h"

#include <chrono>
#include <cmath>
#include <limits>
#include <utility>

#include "core/endpoints/camera_limits.h"
#include "runtime/camera/video_piece.h"

namespace tideline::camera {
namespace {

// Longer than the burst with which a stream starts.
constexpr double kRateSecondsMin = 3;
// A visitor must not change the plan, but nightfall must.
constexpr double kRateMemorySeconds = 300;

}  // namespace

std::optional<std::string> FrameVideo::piece(std::optional<std::uint64_t> next, std::string_view scale) const {
  // A number far ahead is of another stream.
  if (next && *next >= end() && *next - end() < limits::kVideoPieceFramesMax) return std::nullopt;
  const bool continues = next && *next > first && *next < end();
  const std::size_t from = continues ? *next - first : 0;
  VideoPiece joined = *parse_video_piece(*packets[from]);
  for (std::size_t i = from + 1; i < packets.size(); ++i) joined.frames.push_back(parse_video_piece(*packets[i])->frames.front());
  // A key frame that follows the picture's own must not empty the decoder.
  if (continues) {
    joined.begins_anew = false;
    joined.setup = {};
  }
  const VideoPiece picture = *parse_video_piece(*packets[shown - first]);
  joined.width = picture.width;
  joined.height = picture.height;
  joined.shown_before = static_cast<std::uint8_t>(end() - 1 - shown);
  joined.scale = scale;
  return write_video_piece(joined);
}

void VideoHistory::add(std::string piece, SteadyTime now) {
  const auto frame = parse_video_piece(piece);
  if (!frame || frame->frames.size() != 1) return drop_before(packets_.size());
  const bool is_key = frame->begins_anew;
  measure(frame->frames.front().size(), is_key, now);
  if (frame->first != first_ + packets_.size() || packets_.size() >= limits::kVideoPieceFramesMax ||
      bytes_ + piece.size() > limits::kVideoGroupBytesMax)
    drop_before(packets_.size());
  if (packets_.empty()) {
    if (!is_key) return;
    first_ = frame->first;
  }
  // The last pictures of a group may be shown after the next key frame has arrived, but none of an earlier group.
  if (is_key && !packets_.empty()) {
    std::size_t previous = packets_.size() - 1;
    while (!packets_[previous].is_key) --previous;
    drop_before(previous);
  }
  bytes_ += piece.size();
  packets_.push_back({std::make_shared<const std::string>(std::move(piece)), is_key});
}

std::shared_ptr<const FrameVideo> VideoHistory::video_of(std::uint64_t shown) {
  if (shown < first_ || shown - first_ >= packets_.size()) return nullptr;
  std::size_t key = shown - first_;
  if (packets_.size() - 1 - key > std::numeric_limits<std::uint8_t>::max()) return nullptr;
  while (!packets_[key].is_key) --key;
  drop_before(key);
  auto video = std::make_shared<FrameVideo>(FrameVideo{.first = first_, .shown = shown});
  for (const Packet& packet : packets_) video->packets.push_back(packet.piece);
  return video;
}

std::optional<VideoRate> VideoHistory::rate() const {
  if (sum_seconds_ < kRateSecondsMin) return std::nullopt;
  return VideoRate{.bytes_per_s = static_cast<Bytes>(sum_bytes_ / sum_seconds_),
                   .key_frame_bytes = static_cast<Bytes>(sum_key_bytes_ / sum_keys_)};
}

void VideoHistory::measure(std::size_t bytes, bool is_key, SteadyTime now) {
  if (is_key) {
    if (const std::optional<SteadyTime> before = std::exchange(key_at_, now)) {
      const double seconds = std::chrono::duration<double>(now - *before).count();
      const double kept = std::exp(-seconds / kRateMemorySeconds);
      sum_bytes_ = kept * sum_bytes_ + group_bytes_;
      sum_seconds_ = kept * sum_seconds_ + seconds;
      sum_key_bytes_ = kept * sum_key_bytes_ + static_cast<double>(bytes);
      sum_keys_ = kept * sum_keys_ + 1;
    }
    group_bytes_ = 0;
  }
  group_bytes_ += static_cast<double>(bytes);
}

void VideoHistory::drop_before(std::size_t position) {
  for (; position > 0; --position, ++first_) {
    bytes_ -= packets_.front().piece->size();
    packets_.pop_front();
  }
}

}  // namespace tideline::camera
