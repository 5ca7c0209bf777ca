#include "models/autoconfig/box_fit.h"

#include <algorithm>
#include <array>
#include <cstring>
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

}  // namespace

BoxFit fit_of_boxes(const OutputStep& step, std::span<const TensorView> outputs, std::uint32_t width, std::uint32_t height) {
  BoxFit fit = BoxFit::kNoEvidence;
  for (const double share : kThresholdShares) {
    OutputStep lowered = step;
    lowered.score *= share;
    const auto made = run_output_step(lowered, outputs);
    // What fills up a list of finished boxes may be anything.
    if (!made) return share == 1 ? BoxFit::kRefused : fit;
    const Buffer& data = made->front().data;
    std::vector<Box> boxes(data.size() / sizeof(Box));
    if (!boxes.empty()) std::memcpy(static_cast<void*>(boxes.data()), data.data(), boxes.size() * sizeof(Box));
    std::erase_if(boxes, [](const Box& box) { return !(box.x2 > box.x1 && box.y2 > box.y1); });
    if (boxes.empty()) continue;
    const auto objects = std::count_if(boxes.begin(), boxes.end(), [&](const Box& box) {
      return is_object(box, static_cast<float>(width), static_cast<float>(height));
    });
    if (2 * static_cast<std::size_t>(objects) > boxes.size()) return BoxFit::kExplains;
    fit = BoxFit::kImplausible;
  }
  return fit;
}

}  // namespace tideline
