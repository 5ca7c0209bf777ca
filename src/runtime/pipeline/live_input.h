// LiveInput: what `run --input` names when it is a camera or a video.
//
//   TIDELINE_TRY(const auto live, LiveInput::open({.address = "rtsp://192.0.2.30/stream1"}, control));
//   load_model({.input = live->first()}, control);  // ... and plan
//   TIDELINE_TRY(const auto feed, live->start(loaded, false));
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/control.h"
#include "core/base/result.h"
#include "core/platform/temp_folder.h"
#include "models/load/load.h"
#include "runtime/camera/camera.h"
#include "runtime/pipeline/frame_feed.h"

namespace tideline {

// Whether that is an address of a camera or the name of a video, and no picture, array or folder.
bool is_live_input(std::string_view input);

// A frame as the values of the model's inputs. An error for one that no node could decode: it need not travel.
Result<std::vector<Tensor>> read_frame(const LoadedModel& loaded, std::string_view bytes);

class LiveInput {
 public:
  // Waits for the first picture, four timeouts at most: kDisconnected says why none has come.
  static Result<std::unique_ptr<LiveInput>> open(camera::CameraSettings settings, const Control& control);

  // The file of the first picture, for as long as this is: what a model is loaded, measured and planned with.
  const std::string& first() const { return first_; }
  // Opens the camera for the run: a video begins here, however long planning took. Outages are logged. `loaded` must outlive the
  // feed. `wants_whole`: a sink needs full-size images.
  Result<std::shared_ptr<FrameFeed>> start(const LoadedModel& loaded, bool wants_whole) const;

 private:
  LiveInput(camera::CameraSettings settings, TempFolder folder);
  const camera::CameraSettings settings_;
  const TempFolder folder_;
  const std::string first_;
};

}  // namespace tideline
