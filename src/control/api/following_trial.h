// Judges following (models/gates/box_follower.h) on results that a fit has computed anyway, so it costs no inference. Pure.
#pragma once

#include <string>
#include <vector>

#include "models/gates/box_follower.h"
#include "models/output/scene_agreement.h"
#include "planning/choose/lossy_options.h"

namespace tideline {

// The outputs for each frame, with their weak boxes.
using FrameResults = std::vector<std::vector<Tensor>>;

struct FollowingTrial {
  const std::vector<BoxFollower::Frame>& frames;
  double rate_hz = 0;
  const FrameResults& reference;
  SceneAgreement no_evidence;
  double threshold = 0;
  double max_loss = 0;

  // The most following of that option's `results` that is within the budget and saves enough. Otherwise the last that failed.
  // REQUIRES: a result and a reference for each frame, and a rate above 0.
  FollowingOption run(const std::string& option, const FrameResults& results) const;
};

// Why run() has refused it, as a note of the fit.
std::string refusal_text(const FollowingOption& refused);

}  // namespace tideline
