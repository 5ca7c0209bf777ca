// VideoGroup: the frames of a camera's video since its last key frame, for somebody who decodes them elsewhere: each time all
// that has not been given out yet, up to the newest frame that is wanted as a picture. Not thread-safe.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "runtime/camera/camera.h"

namespace tideline::camera {

class VideoGroup {
 public:
  // `piece`: one frame (runtime/camera/video_piece.h). `is_due`: it is wanted as a picture, and not only for later ones. False
  // when it can not be used, because one before it is missing or it makes no sense.
  bool add(std::string piece, bool is_due, std::int64_t taken_ms);
  bool has_picture() const { return due_.has_value(); }
  // The newest picture that nobody has taken, as a piece.
  std::optional<Frame> take();
  // What was given out is lost: the next piece begins with a key frame.
  void begin_anew() { given_ = 0; }

 private:
  struct Due {
    std::size_t frames = 0;  // of the group, with it
    std::int64_t taken_ms = 0;
  };
  std::deque<std::string> frames_;  // as pieces; the first is a key frame
  std::size_t bytes_ = 0;
  std::uint64_t next_ = 0;  // number of the frame that follows
  std::size_t given_ = 0;
  std::optional<Due> due_;
};

}  // namespace tideline::camera
