// LiveInput: what `run --input` names when its frames come from a feed: a camera, a video, readings.
//
//   TIDELINE_TRY(const auto live, LiveInput::open({.address = "rtsp://192.0.2.30/stream1"}, control));
//   load_model({.input = live->first()}, control);  // ... and plan
//   TIDELINE_TRY(const auto feed, live->start(loaded, {}));
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/control.h"
#include "core/base/result.h"
#include "models/load/load.h"
#include "runtime/camera/camera.h"
#include "runtime/pipeline/frame_feed.h"
#include "runtime/pipeline/stream.h"

namespace tideline {

// Whether that is a camera, a video or a source of readings, and no picture, array or folder.
bool is_live_input(std::string_view input);

// A frame as the values of the model's inputs. An error for one that no node could decode: it need not travel.
Result<std::vector<Tensor>> read_frame(const LoadedModel& loaded, std::string_view bytes);

struct LiveInputOptions {
  bool wants_whole = false;  // a sink needs full-size images
  double rate_hz = 0;        // 0: no particular rate
  DropRule drop = DropRule::kNone;
};

class LiveInput {
 public:
  // A camera or a video. Waits for the first picture, four timeouts at most: kDisconnected says why none has come.
  static Result<std::unique_ptr<LiveInput>> open(camera::CameraSettings settings, const Control& control);
  virtual ~LiveInput() = default;

  // The file that a model is loaded, measured and planned with, for as long as this exists. Empty: the model's own sample.
  virtual std::string first() const = 0;
  // Whether a newer frame takes the place of one that has not been run, as with a camera.
  virtual bool replaces_frames() const { return false; }
  // Opens the source for the run: a file begins here, however long planning took. Outages are logged. `loaded` must outlive the
  // feed.
  virtual Result<std::shared_ptr<FrameFeed>> start(const LoadedModel& loaded, const LiveInputOptions& options) const = 0;
};

}  // namespace tideline
