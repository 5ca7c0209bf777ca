// CameraPictures: what the cameras of a node show at the moments that callers ask for (runtime/camera/camera_moment.h). A camera
// is opened by the first question, and left alone a minute after the last one. A video begins anew once nobody has asked for
// three seconds after its end. Thread-safe; each camera that is read has a thread.
//
//   CameraPictures pictures(cameras);
//   TIDELINE_TRY(const auto jpeg, pictures.picture({.camera = "door", .age_max = 500ms, .number = 7}, deadline, cancel));
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "node/streams/camera_stream.h"
#include "node/streams/cameras_file.h"
#include "runtime/camera/camera_moment.h"

namespace tideline::streams {

class CameraPictures {
 public:
  explicit CameraPictures(NamedCameras cameras, OpenCamera open = open_camera);
  ~CameraPictures();
  CameraPictures(const CameraPictures&) = delete;
  CameraPictures& operator=(const CameraPictures&) = delete;

  // The camera's newest picture; for a moment that was asked for lately the same one again. Of a camera that has just been opened
  // the first picture is waited for, half as long as there is time.
  // kInvalidArgument: there is no such camera; kUnsupported: it is a video, and that is over; kOverloaded: it has no picture as
  // young as that now, and why.
  Result<std::shared_ptr<const std::string>> picture(const camera::CameraMoment& moment, SteadyTime deadline,
                                                     const CancelToken& cancel);

 private:
  class Watch;
  Result<std::shared_ptr<Watch>> watch(const camera::CameraMoment& moment);

  const NamedCameras cameras_;
  const OpenCamera open_;
  std::mutex mutex_;
  std::map<std::string, std::shared_ptr<Watch>> watches_;  // guarded by mutex_
};

}  // namespace tideline::streams
