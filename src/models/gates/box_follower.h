// BoxFollower: the rule by which a frame gets the boxes of an earlier frame, moved by optical flow, instead of a run of the model
// (docs/internals/following.md). Its decisions are those of a gate (picture_gates.h). Not thread-safe.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "models/gates/box_flow.h"
#include "models/gates/picture_gates.h"

namespace tideline {

class BoxFollower {
 public:
  using Frame = std::shared_ptr<const FlowFrame>;
  // How many frames in a row may follow a result of that variant while anything moves; nothing: not even still ones. Decisions
  // keep a copy, and call it on any thread.
  using Limit = std::function<std::optional<std::uint32_t>(const std::string& variant)>;

  // Boxes below `threshold` are weak: they are moved, but explain no change and are no objects yet.
  BoxFollower(double threshold, Limit limit) : threshold_(static_cast<float>(threshold)), limit_(std::move(limit)) {}

  // Frames are decided in their order, and never wait for a result. `time` is on any clock of the scene.
  PictureGates::Decision decide(const Frame& frame, Nanos time);

 private:
  // A frame that was sent, or followed while something moved.
  struct Step {
    Frame frame;
    Nanos time{0};
    std::shared_ptr<SharedResult> result;  // null: it was followed
    std::vector<Box> boxes;                // those of the newest known result, in its order, moved here
  };
  void adopt_newest_result();
  // Nothing: the frame has to be sent. Appends its step if anything moves.
  std::optional<PictureGates::Decision> follow(const Frame& frame, Nanos time, Nanos period);
  bool is_due(const Step& key, Nanos time, Nanos period, bool moves) const;
  std::vector<Box> boxes_on(const FlowFrame& frame) const;

  const float threshold_;
  const Limit limit_;
  std::deque<Step> steps_;                     // from the frame of `known_` on
  std::shared_ptr<const SharedResult> known_;  // the newest result that has arrived
  std::optional<Nanos> confirmation_;          // the first frame from this time on is sent
  Nanos last_time_{0};
};

}  // namespace tideline
