// CoderProcess: tideline-camera as a child that replies to each request with one message. Any thread may use it, one at a time.
// REQUIRES: this process ignores SIGPIPE.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "runtime/camera/camera_link.h"

namespace tideline::camera {

class CoderProcess {
 public:
  // `mode`: the program's argument.
  explicit CoderProcess(std::string mode) : mode_(std::move(mode)) {}

  // Sends the two parts as one request, and starts the program first if need be. After an error (kOverloaded: it has exited;
  // kDeadlineExceeded; kCancelled) the next request goes to a new process.
  Result<Message> ask(std::string_view head, std::string_view body, SteadyTime deadline, const CancelToken& cancel);

 private:
  class Child;
  std::string mode_;
  std::shared_ptr<Child> child_;  // shared only so that the type can stay incomplete
};

}  // namespace tideline::camera
