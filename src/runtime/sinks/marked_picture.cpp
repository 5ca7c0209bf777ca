#include "runtime/sinks/marked_picture.h"

#include <algorithm>
#include <vector>

#include <fmt/format.h>

#include "core/image/draw.h"
#include "core/image/encode.h"
#include "core/image/image.h"
#include "runtime/sinks/event_json.h"

namespace tideline::answers {
namespace {

constexpr int kQuality = 85;
// A smaller picture shows nothing.
constexpr std::uint32_t kThumbnailSide = 48;
// Of a classifier: what it takes the picture for, and what else it may be.
constexpr std::size_t kClassesNamed = 3;

std::string title(const Json& entry) {
  const std::string name = class_name(entry);
  std::string text = entry.contains("label") || !entry.contains("class") ? name : "class " + name;
  if (!entry.contains("score") || !entry["score"].is_number()) return text;
  return fmt::format("{} {:.0f} %", text, 100 * entry["score"].get<double>());
}

std::array<double, 2> point(const Json& x, const Json& y) {
  constexpr double kNowhere = std::numeric_limits<double>::quiet_NaN();
  return {x.is_number() ? x.get<double>() : kNowhere, y.is_number() ? y.get<double>() : kNowhere};
}

std::vector<std::array<double, 2>> corners_of(const Json& box) {
  std::vector<std::array<double, 2>> corners;
  if (box.contains("corners")) {
    for (const Json& corner : box["corners"])
      if (corner.is_array() && corner.size() == 2) corners.push_back(point(corner[0], corner[1]));
    return corners;
  }
  for (const char* key : {"x1", "y1", "x2", "y2"})
    if (!box.contains(key)) return corners;
  const Json &x1 = box["x1"], &y1 = box["y1"], &x2 = box["x2"], &y2 = box["y2"];
  return {point(x1, y1), point(x2, y1), point(x2, y2), point(x1, y2)};
}

std::vector<PictureMark> marks_of(const Event& event) {
  std::vector<PictureMark> marks;
  const Json json = Json::parse(event.line, nullptr, false);
  if (!json.is_object() || !json.contains("answer")) return marks;
  const Json& answer = json["answer"];
  const auto add = [&](const Json& entry, bool is_box) {
    if (!entry.is_object()) return;
    PictureMark mark{.corners = is_box ? corners_of(entry) : std::vector<std::array<double, 2>>(),
                     .text = title(entry),
                     .kind = class_name(entry)};
    if (!is_box || !mark.corners.empty()) marks.push_back(std::move(mark));
  };
  if (answer.contains("boxes"))
    for (const Json& box : answer["boxes"]) add(box, true);
  if (answer.contains("classes"))
    for (std::size_t i = 0; i < std::min(kClassesNamed, answer["classes"].size()); ++i) add(answer["classes"][i], false);
  return marks;
}

}  // namespace

Result<std::string> marked_picture(const Event& event, std::size_t bytes_max) {
  if (!event.picture) return Error{ErrorCode::kInvalidArgument, "[answers] this result has no image"};
  TIDELINE_TRY(Image picture, decode_image(std::as_bytes(std::span(*event.picture)), PixelOrder::kRgb));
  if (event.orientation > 1 && event.orientation <= 8) picture = orient_image(std::move(picture), event.orientation);
  draw_marks(picture, marks_of(event));
  TIDELINE_TRY(std::vector<std::byte> jpeg, encode_jpeg(picture.view(), kQuality));
  while (jpeg.size() > bytes_max) {
    if (std::min(picture.width, picture.height) < kThumbnailSide)
      return Error{ErrorCode::kOverloaded, fmt::format("[answers] even a thumbnail takes more than {} bytes", bytes_max)};
    TIDELINE_TRY(picture, resize_image(picture.view(), picture.width * 2 / 3, picture.height * 2 / 3, Fit::kStretch));
    TIDELINE_TRY(jpeg, encode_jpeg(picture.view(), kQuality));
  }
  return std::string(reinterpret_cast<const char*>(jpeg.data()), jpeg.size());
}

}  // namespace tideline::answers
