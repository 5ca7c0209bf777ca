#include "models/load/image_folder.h"

#include <algorithm>

#include "core/base/limits.h"
#include "core/platform/user_folder.h"
#include "models/input/picture_files.h"

namespace tideline {
namespace {

// As deep as training reads class folders.
constexpr std::size_t kImageDepthMax = 16;

Result<std::vector<std::string>> files_within(const std::string& folder, std::size_t depth) {
  TIDELINE_TRY(std::vector<UserEntry> entries,
               list_user_folder(folder, {.depth = depth, .entries_max = limits::kTrainPicturesMax}));
  std::vector<std::string> names;
  for (UserEntry& entry : entries)
    if (!entry.is_folder) names.push_back(std::move(entry.name));
  return names;
}

}  // namespace

Result<std::vector<std::string>> image_candidates(const std::string& folder) {
  TIDELINE_TRY(std::vector<std::string> own, files_within(folder, 1));
  const auto is_image = [&](const std::string& name) { return !pick_pictures(folder, {&name, 1}).pictures.empty(); };
  if (std::ranges::any_of(own, is_image)) return own;
  return files_within(folder, kImageDepthMax);
}

}  // namespace tideline
