#include "runtime/gating/following.h"

#include <chrono>
#include <utility>

#include "models/input/input_steps.h"

namespace tideline {

bool can_follow(const Chain& chain) {
  if (!picture_tensor(chain) || chain.input->batch > 1 || !chain.state.empty() || chain.output_steps.empty()) return false;
  return chain.output_steps.back().kind == OutputKind::kBoxes || chain.output_steps.back().kind == OutputKind::kNms;
}

Result<BoxFollower::Frame> flow_frame_of(InputSection section, const TensorView& file) {
  section.channels = ChannelOrder::kGrey;
  section.decode = DecodeMode::kScaled;
  TIDELINE_TRY(const Tensor decoded, run_input_step(InputStep::kDecode, section, file));
  TIDELINE_TRY(const Tensor grey, run_input_step(InputStep::kResize, section, view(decoded)));
  return std::make_shared<const FlowFrame>(ImageView{static_cast<std::uint32_t>(grey.spec.shape[1]),
                                                     static_cast<std::uint32_t>(grey.spec.shape[0]), 1,
                                                     reinterpret_cast<const std::uint8_t*>(grey.data.data())});
}

std::shared_ptr<SourceGates> make_following_gate(const InputSection& section, std::size_t picture, BoxFollower follower) {
  SourceGates::Rules rules;
  rules.decide = [section, picture, follower = std::move(follower)](const InferRequest& request, SteadyTime) mutable {
    const FrameInfo& info = request.frame;
    if (info.is_video || picture >= request.inputs->size()) return PictureGates::Decision();
    const auto frame = flow_frame_of(section, view((*request.inputs)[picture]));
    // An image that cannot be decoded is sent, and its route refuses it.
    if (!frame) return PictureGates::Decision();
    // A recording is read faster or slower than it was taken.
    return follower.decide(*frame, info.position_ms ? std::chrono::duration_cast<Nanos>(Millis(*info.position_ms))
                                                    : info.arrived.time_since_epoch());
  };
  return std::make_shared<SourceGates>(std::move(rules));
}

}  // namespace tideline
