#include "runtime/camera/camera_moment.h"

#include <charconv>

#include <fmt/format.h>

#include "core/base/name.h"
#include "core/endpoints/camera_limits.h"

namespace tideline::camera {
namespace {

constexpr std::string_view kMomentWord = "TLMOMENT ";

// The text up to the next space, which goes too.
std::string_view take_word(std::string_view& rest) {
  const std::size_t end = std::min(rest.find(' '), rest.size());
  const std::string_view word = rest.substr(0, end);
  rest.remove_prefix(std::min(end + 1, rest.size()));
  return word;
}

}  // namespace

bool is_camera_moment(std::string_view bytes) { return bytes.starts_with(kMomentWord); }

std::string write_camera_moment(const CameraMoment& moment) {
  return fmt::format("{}{} {} {:016x}", kMomentWord, moment.camera, moment.age_max.count(), moment.number);
}

Result<CameraMoment> parse_camera_moment(std::string_view bytes) {
  const Error wrong{ErrorCode::kCorrupt, "expected an image or a reference to a camera frame"};
  if (!is_camera_moment(bytes)) return wrong;
  std::string_view rest = bytes.substr(kMomentWord.size());
  CameraMoment moment{.camera = std::string(take_word(rest))};
  const std::string_view age = take_word(rest);
  std::int64_t age_ms = -1;
  std::from_chars(age.data(), age.data() + age.size(), age_ms);
  std::from_chars(rest.data(), rest.data() + rest.size(), moment.number, 16);
  moment.age_max = std::chrono::milliseconds(age_ms);
  if (!is_name(moment.camera) || age_ms < 0 || moment.age_max > limits::kPictureAgeMax) return wrong;
  // There is one way to write each.
  if (write_camera_moment(moment) != bytes) return wrong;
  return moment;
}

}  // namespace tideline::camera
