// RefusedVideo: the video that the nodes of one task have refused. Its owner keeps it beyond the task's lossy options, which each
// step of a fit replaces. A value.
#pragma once

#include <cstdint>
#include <string_view>

#include "core/base/result.h"

namespace tideline {

struct LossyOptions;

class RefusedVideo {
 public:
  // Takes the failure of a plan that used `codec`. Returns whether more video is ruled out than before. A node of 1.0.0 refuses
  // only to encode "h264:qpN", and a node without FFmpeg also refuses "h264:CRF", which is tried next.
  bool learn(const Error& failure, std::string_view codec);
  void remove_from(LossyOptions& lossy) const;

  // For messages. REQUIRES: learn() has returned true.
  std::string_view name() const { return kind_ == Kind::kAll ? "H.264" : "h264:qpN"; }

 private:
  enum class Kind : std::uint8_t { kNone, kQuantised, kAll };
  bool rules_out(std::string_view codec) const;

  Kind kind_ = Kind::kNone;
};

}  // namespace tideline
