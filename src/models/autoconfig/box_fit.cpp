#include "models/autoconfig/box_fit.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>
#include <functional>
#include <limits>
#include <optional>
#include <vector>

#include "models/output/boxes.h"
#include "models/output/output_steps.h"

namespace tideline {
namespace {

// Offsets and logarithms that are taken for pixels make boxes within so many pixels of the origin.
constexpr float kCornerPixels = 10;
// Shares of the step's own threshold: a trial picture may show nothing that the model is sure of.
constexpr std::array<double, 6> kThresholdShares{1, 1e-1, 1e-2, 1e-3, 1e-6, 0};

// A box may reach over the edges, but its centre is in the picture.
bool is_object(const Box& box, float width, float height) {
  const float x = (box.x1 + box.x2) / 2, y = (box.y1 + box.y2) / 2;
  const bool is_in_corner = box.x2 <= std::min(kCornerPixels, width / 4) && box.y2 <= std::min(kCornerPixels, height / 4);
  return !is_in_corner && x >= 0 && x <= width && y >= 0 && y <= height && box.x2 - box.x1 <= 3 * width &&
         box.y2 - box.y1 <= 3 * height;
}

// Without empty ones. Nothing if the step refuses the values.
std::optional<std::vector<Box>> decoded_boxes(const OutputStep& step, std::span<const TensorView> outputs) {
  const auto made = run_output_step(with_nominal_counts(step), outputs);
  if (!made) return std::nullopt;
  const Buffer& data = made->front().data;
  std::vector<Box> boxes(data.size() / sizeof(Box));
  if (!boxes.empty()) std::memcpy(static_cast<void*>(boxes.data()), data.data(), boxes.size() * sizeof(Box));
  std::erase_if(boxes, [](const Box& box) { return !(box.x2 > box.x1 && box.y2 > box.y1); });
  return boxes;
}

}  // namespace

BoxFit fit_of_boxes(const OutputStep& step, std::span<const TensorView> outputs, std::uint32_t width, std::uint32_t height) {
  BoxFit fit = BoxFit::kNoEvidence;
  for (const double share : kThresholdShares) {
    OutputStep lowered = step;
    lowered.score *= share;
    const auto made = decoded_boxes(lowered, outputs);
    // What fills up a list of finished boxes may be anything.
    if (!made) return share == 1 ? BoxFit::kRefused : fit;
    const std::vector<Box>& boxes = *made;
    if (boxes.empty()) continue;
    const auto objects = std::count_if(boxes.begin(), boxes.end(), [&](const Box& box) {
      return is_object(box, static_cast<float>(width), static_cast<float>(height));
    });
    if (2 * static_cast<std::size_t>(objects) > boxes.size()) return BoxFit::kExplains;
    fit = BoxFit::kImplausible;
  }
  return fit;
}

BoxMotion motion_of_boxes(const OutputStep& step, std::span<const TensorView> before, std::span<const TensorView> after,
                          std::uint32_t pixels) {
  constexpr std::size_t kBoxesFollowed = 50;
  // One edge may stay at the border of the image.
  constexpr float kMissMax = 1.5;
  auto boxes = decoded_boxes(step, before);
  const auto moved = decoded_boxes(step, after);
  if (!boxes || !moved || moved->empty()) return BoxMotion::kUnknown;
  std::ranges::sort(*boxes, std::greater(), &Box::score);
  boxes->resize(std::min(boxes->size(), kBoxesFollowed));
  const auto shift = static_cast<float>(pixels);
  // Relative coordinates of the wrong axis are scaled by the wrong side.
  const float aspect =
      step.is_relative && step.size[0] > 0 ? static_cast<float>(step.size[1]) / static_cast<float>(step.size[0]) : 1;
  std::size_t horizontal = 0, vertical = 0;
  for (const Box& box : *boxes) {
    // How far the edges of the closest box are from where this one is expected, in shifts. Its nearest box proves nothing: in a
    // crowd that is a neighbour.
    const auto miss = [&](float right, float down) {
      float least = std::numeric_limits<float>::max();
      for (const Box& other : *moved)
        least = std::min(least, std::abs(other.x1 - box.x1 - right) + std::abs(other.x2 - box.x2 - right) +
                                    std::abs(other.y1 - box.y1 - down) + std::abs(other.y2 - box.y2 - down));
      return least / (right + down);
    };
    const float if_right = miss(shift, 0), if_down = miss(0, shift * aspect);
    if (std::min(if_right, if_down) > kMissMax) continue;
    horizontal += 2 * if_right < if_down ? 1U : 0U;
    vertical += 2 * if_down < if_right ? 1U : 0U;
  }
  if (horizontal > vertical) return BoxMotion::kHorizontal;
  return vertical > 0 ? BoxMotion::kVertical : BoxMotion::kUnknown;
}

}  // namespace tideline
