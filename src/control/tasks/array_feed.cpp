#include "control/tasks/array_feed.h"

#include <utility>

#include "core/base/guard.h"

namespace tideline::fleet {

ArrayFeed::ArrayFeed(std::shared_ptr<SharedFrames> frames, const LoadedModel& loaded, double rate_hz, DropRule drop)
    : StoredFeed({.drop = drop,
                  .waiting_max = backlog_for(rate_hz),
                  .can_block = true,
                  .is_paced = true,
                  .gap_max = camera::frame_gap_max(frames->timeout(), rate_hz),
                  .silence = "the command writes no array"},
                 {}),
      frames_(std::move(frames)),
      loaded_(loaded) {
  frames_->listeners().add(*this);
}

ArrayFeed::~ArrayFeed() {
  closed().cancel();
  guarded("closing a command", [this] { frames_->listeners().remove(*this); });
}

void ArrayFeed::on_frame(const camera::Frame& frame) {
  if (!is_open()) return;
  auto values = read_input_bytes(loaded_, frame.bytes, "a frame");
  if (!values) return push_bad("the model cannot use its frames: " + values.error().message);
  (void)push({.values = std::move(*values)}, closed());
}

bool ArrayFeed::stand_in_for(const StoredFeed& next) {
  const auto* const other = dynamic_cast<const ArrayFeed*>(&next);
  if (other == nullptr || other->frames_ != frames_ || &other->loaded_ != &loaded_) return false;
  take_options_of(next);
  return true;
}

FrameCounts ArrayFeed::counts() const {
  FrameCounts counts = StoredFeed::counts();
  camera::CameraState command = frames_->state();
  counts.read += command.bad;
  counts.bad += command.bad;
  counts.load = command.load;
  if (command.trouble.empty()) return counts;
  counts.is_away = true;
  counts.why = std::move(command.trouble);
  counts.away_since = command.away_since;
  return counts;
}

}  // namespace tideline::fleet
