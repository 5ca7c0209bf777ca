#include "runtime/camera/video_group.h"

#include <utility>
#include <vector>

#include "core/endpoints/camera_limits.h"
#include "runtime/camera/video_piece.h"

namespace tideline::camera {

bool VideoGroup::add(std::string piece, bool is_due, std::int64_t taken_ms) {
  const auto frame = parse_video_piece(piece);
  if (!frame || frame->frames.size() != 1) return false;
  if (frame->begins_anew) {
    // A picture that still waits gives way to this one: it needs nothing before.
    is_due = is_due || due_;
    frames_.clear();
    due_.reset();
    bytes_ = given_ = 0;
  } else if (frames_.empty() || frame->first != next_) {
    return false;
  }
  next_ = frame->first + 1;
  bytes_ += piece.size();
  frames_.push_back(std::move(piece));
  if (bytes_ > limits::kVideoGroupBytesMax || frames_.size() > limits::kVideoPieceFramesMax) {
    frames_.clear();
    due_.reset();
    return false;
  }
  if (is_due) due_ = {frames_.size(), taken_ms};
  return true;
}

std::optional<Frame> VideoGroup::take() {
  if (!due_) return std::nullopt;
  const Due due = *std::exchange(due_, std::nullopt);
  VideoPiece joined = *parse_video_piece(frames_[given_]);
  for (std::size_t i = given_ + 1; i < due.frames; ++i) joined.frames.push_back(parse_video_piece(frames_[i])->frames.front());
  given_ = due.frames;
  return Frame{write_video_piece(joined), due.taken_ms};
}

}  // namespace tideline::camera
