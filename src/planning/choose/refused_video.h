// RefusedVideo: whether a node of one task has refused video, as one without FFmpeg does. Its owner keeps it beyond the task's
// lossy options, which each step of a fit replaces. A value.
#pragma once

#include <string_view>

#include "core/base/result.h"

namespace tideline {

struct LossyOptions;

class RefusedVideo {
 public:
  // Takes the failure of a plan that used `codec`. Returns whether that has newly ruled out video.
  bool learn(const Error& failure, std::string_view codec);
  bool is_refused() const { return is_refused_; }
  void remove_from(LossyOptions& lossy) const;

 private:
  bool is_refused_ = false;
};

}  // namespace tideline
