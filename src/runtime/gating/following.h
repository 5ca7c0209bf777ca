// Following as a gate: frames get the boxes of an earlier result, moved by optical flow (models/gates/box_follower.h).
#pragma once

#include <memory>

#include "models/gates/box_follower.h"
#include "models/load/load.h"
#include "runtime/gating/source_gates.h"

namespace tideline {

// Whether its result is the boxes of one image, and nothing else.
bool can_follow(const Chain& chain);

// What the model sees of an image file, in grey. Errors as of run_input_step().
Result<BoxFollower::Frame> flow_frame_of(InputSection section, const TensorView& file);

// For the frames of one camera. `picture`: their position among the inputs. A followed response has ResultOrigin::is_followed.
std::shared_ptr<SourceGates> make_following_gate(const InputSection& section, std::size_t picture, BoxFollower follower);

}  // namespace tideline
