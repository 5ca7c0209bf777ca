#include "models/input/picture_files.h"

#include <algorithm>
#include <array>
#include <string_view>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/image/image.h"
#include "core/platform/user_folder.h"

namespace tideline {
namespace {

constexpr std::size_t kMagicBytes = 16;
// More names than a person reads.
constexpr std::size_t kNamedMax = 100;

bool is_called_picture(std::string_view name) {
  constexpr std::array<std::string_view, 14> kEndings{".jpg", ".jpeg", ".jfif", ".jpe",  ".png",  ".webp", ".gif",
                                                      ".bmp", ".tif",  ".tiff", ".heic", ".heif", ".avif", ".jp2"};
  const std::string small = lower_case(name);
  return std::any_of(kEndings.begin(), kEndings.end(), [&](std::string_view ending) { return small.ends_with(ending); });
}

}  // namespace

PictureFiles pick_pictures(const std::string& folder, std::span<const std::string> names) {
  PictureFiles files;
  for (const std::string& name : names) {
    const std::string begin = first_bytes(fmt::format("{}/{}", folder, name), kMagicBytes);
    const auto bytes = std::as_bytes(std::span(begin));
    if (image_format(bytes) != ImageFormat::kUnknown)
      files.pictures.push_back(name);
    else
      files.left_out.push_back({.name = name,
                                .why = begin.empty() ? "the file is empty or cannot be read" : image_info(bytes).error().message,
                                .is_picture = is_called_picture(name)});
  }
  return files;
}

std::string left_out_note(std::size_t files, std::span<const LeftOut> left_out) {
  if (left_out.empty()) return {};
  std::string text = fmt::format("{} of {} files {} left out: ", left_out.size(), files, left_out.size() == 1 ? "was" : "were");
  std::size_t named = 0, others = 0;
  const LeftOut* other = nullptr;
  for (const LeftOut& file : left_out) {
    if (!file.is_picture) {
      ++others;
      if (other == nullptr) other = &file;
    } else if (++named <= kNamedMax) {
      text += fmt::format("{}'{}' ({})", named == 1 ? "" : ", ", printable(file.name, 400), file.why);
    }
  }
  if (named > kNamedMax) text += fmt::format(" and {} more", named - kNamedMax);
  if (named > 0 && others > 0) text += "; ";
  if (others == 1) text += fmt::format("'{}' is not an image", printable(other->name, 400));
  if (others > 1) text += fmt::format("{} are not images ('{}', ..)", others, printable(other->name, 400));
  return text;
}

}  // namespace tideline
