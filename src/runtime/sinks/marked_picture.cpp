#include "runtime/sinks/marked_picture.h"

#include <algorithm>
#include <cmath>
#include <vector>

#include <fmt/format.h>

#include "core/image/draw.h"
#include "core/image/encode.h"
#include "core/image/image.h"
#include "core/image/letters.h"

namespace tideline::answers {
namespace {

constexpr int kQuality = 85;
// A smaller picture shows nothing.
constexpr std::uint32_t kThumbnailSide = 48;
// Of a classifier: what it takes the picture for, and what else it may be.
constexpr std::size_t kClassesNamed = 3;

// The font would draw empty boxes for the letters that it lacks.
std::string drawn_name(const ScoredClass& entry) {
  if (entry.label && image::has_letters(*entry.label)) return *entry.label;
  return entry.class_id ? fmt::format("class {}", *entry.class_id) : "text";
}

PictureMark mark_of(const ScoredClass& entry, std::vector<std::array<double, 2>> corners) {
  std::string text = drawn_name(entry);
  if (entry.score && std::isfinite(*entry.score)) text += fmt::format(" {:.0f} %", 100 * *entry.score);
  return {.corners = std::move(corners), .text = std::move(text), .kind = entry.name()};
}

std::vector<std::array<double, 2>> corners_of(const Detection& box) {
  if (!box.corners.empty()) return box.corners;
  return {{box.x1, box.y1}, {box.x2, box.y1}, {box.x2, box.y2}, {box.x1, box.y2}};
}

// "car 91 %: Volvo" with a second model, as on the dashboard.
PictureMark mark_of(const Detection& box) {
  PictureMark mark = mark_of(box.prediction, corners_of(box));
  const auto* second = box.second && box.second->result ? classes_of(*box.second->result) : nullptr;
  if (second != nullptr && !second->empty() && second->front().label) mark.text += ": " + drawn_name(second->front());
  return mark;
}

std::vector<PictureMark> marks_of(const Event& event) {
  std::vector<PictureMark> marks;
  if (!event.result) return marks;
  if (const auto* boxes = boxes_of(*event.result))
    for (const Detection& box : *boxes) marks.push_back(mark_of(box));
  if (const auto* classes = classes_of(*event.result))
    for (std::size_t i = 0; i < std::min(kClassesNamed, classes->size()); ++i) marks.push_back(mark_of((*classes)[i], {}));
  return marks;
}

}  // namespace

Result<std::string> marked_picture(const Event& event, std::size_t bytes_max) {
  if (!event.picture) return Error{ErrorCode::kInvalidArgument, "this result has no image"};
  TIDELINE_TRY(Image picture, decode_image(std::as_bytes(std::span(*event.picture)), PixelOrder::kRgb));
  if (event.orientation > 1 && event.orientation <= 8) picture = orient_image(std::move(picture), event.orientation);
  draw_marks(picture, marks_of(event));
  TIDELINE_TRY(std::vector<std::byte> jpeg, encode_jpeg(picture.view(), kQuality));
  while (jpeg.size() > bytes_max) {
    if (std::min(picture.width, picture.height) < kThumbnailSide)
      return Error{ErrorCode::kOverloaded, fmt::format("even a thumbnail takes more than {} bytes", bytes_max)};
    TIDELINE_TRY(picture, resize_image(picture.view(), picture.width * 2 / 3, picture.height * 2 / 3, Fit::kStretch));
    TIDELINE_TRY(jpeg, encode_jpeg(picture.view(), kQuality));
  }
  return std::string(reinterpret_cast<const char*>(jpeg.data()), jpeg.size());
}

}  // namespace tideline::answers
