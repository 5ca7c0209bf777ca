#include "models/gates/box_follower.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/base/box_overlap.h"
#include "models/output/box_rows.h"

namespace tideline {
namespace {

// Anything moves if so many cells have changed at all.
constexpr std::size_t kMovingCells = 2;
// So many distinct changes outside the boxes need the model at once. The outline of a person of 8 x 22 pixels has them.
constexpr std::size_t kUnexplainedCells = 12;
// Between two runs of the model, with room for a camera's jitter.
constexpr std::chrono::milliseconds kMovingGapMax{1050}, kStillGapMax{2050};
// A visit needs two sightings by the model that are this far apart (runtime/tracking), and a false box should end early.
constexpr std::chrono::milliseconds kConfirmationDelay{160};
constexpr float kKnownObjectOverlap = 0.3F;
// Bounds the memory and the work for one frame while no result arrives.
constexpr std::size_t kFollowedStepsMax = 32;

bool is_same_object(const Box& a, const Box& b) {
  return a.label == b.label && intersection_over_union(a, b) >= kKnownObjectOverlap;
}

std::optional<std::vector<Box>> boxes_in(const SharedResult::Value& value) {
  return value.outputs.size() == 1 ? box_rows(value.outputs[0]) : std::nullopt;
}

}  // namespace

void BoxFollower::adopt_newest_result() {
  std::size_t newest = steps_.size();
  for (std::size_t i = 0; i < steps_.size(); ++i)
    if (steps_[i].result && steps_[i].result->get() != nullptr) newest = i;
  if (newest == steps_.size() || steps_[newest].result == known_) return;
  steps_.erase(steps_.begin(), steps_.begin() + static_cast<std::ptrdiff_t>(newest));
  Step& first = steps_.front();
  known_ = first.result;
  const std::vector<Box> expected = std::exchange(first.boxes, boxes_in(*known_->get()).value_or(std::vector<Box>()));
  const auto is_new = [&](const Box& box) {
    const auto is_known = [&](const Box& other) { return other.score >= threshold_ && is_same_object(box, other); };
    return box.score >= threshold_ && std::ranges::none_of(expected, is_known);
  };
  if (std::ranges::any_of(first.boxes, is_new)) confirmation_ = first.time + kConfirmationDelay;
  for (std::size_t i = 1; i < steps_.size(); ++i) {
    steps_[i].boxes = steps_[i - 1].boxes;
    move_boxes(*steps_[i - 1].frame, *steps_[i].frame, steps_[i].boxes);
  }
}

std::vector<Box> BoxFollower::boxes_on(const FlowFrame& frame) const {
  if (steps_.empty()) return {};
  std::vector<Box> boxes = steps_.back().boxes;
  move_boxes(*steps_.back().frame, frame, boxes);
  return boxes;
}

bool BoxFollower::is_due(const Step& key, Nanos time, Nanos period, bool moves) const {
  if (time < key.time || (confirmation_ && key.time < *confirmation_ && time >= *confirmation_)) return true;
  // The next frame would be too late.
  return time - key.time + period > (moves ? kMovingGapMax : kStillGapMax);
}

std::optional<PictureGates::Decision> BoxFollower::follow(const Frame& frame, Nanos time, Nanos period) {
  std::size_t sent = steps_.size();
  while (sent > 0 && !steps_[sent - 1].result) --sent;
  if (sent == 0 || !known_) return std::nullopt;
  const Step& key = steps_[sent - 1];
  CellDifferences changes(*key.frame, *frame);
  const bool moves = changes.count(CellDifferences::Change::kFaint) >= kMovingCells;
  const std::size_t in_a_row = moves ? steps_.size() - sent + 1 : 0;
  if (key.result->has_failed() || in_a_row > limit_(known_->get()->variant) || is_due(key, time, period, moves))
    return std::nullopt;
  // While the key frame's own result is in flight, the boxes of an earlier one judge the change.
  std::vector<Box> boxes = moves ? steps_.back().boxes : key.boxes;
  if (moves) {
    const std::vector<bool> is_found = move_boxes(*steps_.back().frame, *frame, boxes);
    for (std::size_t i = 0; i < boxes.size(); ++i) {
      // A weak box may be about to pass the threshold, and one that the flow has lost may have left.
      if (boxes[i].score < threshold_ || !is_found[i]) continue;
      changes.explain(key.boxes[i]);
      changes.explain(boxes[i]);
    }
    if (changes.count(CellDifferences::Change::kDistinct) >= kUnexplainedCells) return std::nullopt;
  }

  PictureGates::Decision decision{.gate = 0, .known = key.result, .since_sent = time - key.time};
  if (moves) steps_.push_back({frame, time, nullptr, boxes});
  std::vector<Frame> path;
  const bool is_ready = decision.known == known_;
  for (std::size_t i = sent - 1; moves && !is_ready && i < steps_.size(); ++i) path.push_back(steps_[i].frame);
  decision.follow = [limit = limit_, in_a_row, is_ready, boxes = std::move(boxes),
                     path = std::move(path)](const SharedResult::Value& known) -> std::optional<std::vector<Tensor>> {
    std::optional<std::vector<Box>> own = boxes_in(known);
    if (!own || in_a_row > limit(known.variant)) return std::nullopt;
    for (std::size_t i = 1; i < path.size(); ++i) move_boxes(*path[i - 1], *path[i], *own);
    std::vector<Tensor> outputs;
    outputs.push_back(box_tensor(known.outputs[0].spec.name, is_ready ? boxes : *own));
    return outputs;
  };
  return decision;
}

PictureGates::Decision BoxFollower::decide(const Frame& frame, Nanos time) {
  const Nanos period = time - std::exchange(last_time_, time);
  if (!steps_.empty() && !frame->has_size_of(*steps_.back().frame)) {
    steps_.clear();
    known_ = nullptr;
  }
  adopt_newest_result();
  while (steps_.size() >= kFollowedStepsMax) steps_.pop_front();
  if (std::optional<PictureGates::Decision> followed = follow(frame, time, period)) return std::move(*followed);
  steps_.push_back({frame, time, std::make_shared<SharedResult>(), boxes_on(*frame)});
  return {.own = steps_.back().result};
}

}  // namespace tideline
