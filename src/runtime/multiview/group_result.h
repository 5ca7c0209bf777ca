// The inputs of a group's request, and the figures of its response. Values.
#pragma once

#include <string>
#include <vector>

#include "runtime/executors/executor.h"
#include "runtime/multiview/group_model.h"

namespace tideline {

// One tensor for each device: its cut 0, no_image(), or the name of a frame of its own camera (runtime/camera/camera_moment.h).
using Moment = std::vector<Tensor>;
// For a device that is left out of a request.
Tensor no_image();
inline bool has_image(const Tensor& input) { return input.data.size() > 0; }

struct GroupResult {
  struct Missing {
    std::string node;
    std::string why;
    ErrorCode code = ErrorCode::kDeadlineExceeded;
  };
  std::vector<StageReport> stages;    // that have computed for it: the devices', then the upstream ones
  std::size_t exit = 0;               // which of GroupModel::exits
  std::vector<double> probabilities;  // of each class
  std::vector<float> heard;           // 1 for each device whose scores the first exit had, else 0
  std::vector<float> present;         // the same for the exit that gave the result
  std::vector<Missing> missing;       // the other devices
  std::string behind_failure;         // why an exit that was not confident gave the result; empty: none did
  Bytes score_bytes = 0;              // tensors that came from the devices
  Bytes feature_bytes = 0;
};

// Its one output is the probabilities, float32 [1, classes], and its `details` is `result`.
InferResponse group_response(const GroupModel& model, GroupResult result, Millis latency);
// REQUIRES: `response` is from group_response().
const GroupResult& group_result(const InferResponse& response);

}  // namespace tideline
