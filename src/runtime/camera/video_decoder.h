// VideoDecoder: makes pictures of a camera's video that comes piece by piece (runtime/camera/video_piece.h). A program of its own
// does it, apps/tideline-camera, since strangers send the video. It starts with the first piece, and ends with this object.
// Not thread-safe. REQUIRES: this process ignores SIGPIPE.
//
//   VideoDecoder decoder;
//   TIDELINE_TRY(const std::string jpeg, decoder.picture(piece, deadline, cancel));
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "runtime/camera/coder_process.h"

namespace tideline::camera {

class VideoDecoder {
 public:
  // Whether there can be any: starts the program once. kUnsupported says what is missing.
  static Status check();

  // The picture of a piece as a JPEG or, with a scale, a PNG: the same bytes as where the camera is.
  // kOverloaded: it builds on frames that are not here, or the program has ended; from a piece that begins anew all goes on.
  // kCorrupt: the piece makes no sense. kDeadlineExceeded, kCancelled: as kOverloaded for what follows.
  Result<std::string> picture(std::string_view piece, SteadyTime deadline, const CancelToken& cancel);

 private:
  CoderProcess program_{"--decode"};
  std::optional<std::uint64_t> next_;  // the frame that it can go on with
};

}  // namespace tideline::camera
