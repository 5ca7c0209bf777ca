#include "models/load/image_folder.h"

#include <algorithm>
#include <limits>
#include <string_view>

#include "core/base/limits.h"

namespace tideline {
namespace {

// "results/gate.jpg/output0.npy"
bool is_saved_output(std::string_view name) {
  constexpr std::string_view kBefore = "/output", kAfter = ".npy";
  const std::size_t at = name.rfind(kBefore);
  if (at == std::string_view::npos || !name.ends_with(kAfter)) return false;
  name.remove_prefix(at + kBefore.size());
  name.remove_suffix(kAfter.size());
  return !name.empty() && std::ranges::all_of(name, [](char c) { return c >= '0' && c <= '9'; });
}

}  // namespace

Result<std::vector<UserEntry>> input_tree(const std::string& folder) {
  TIDELINE_TRY(std::vector<UserEntry> entries, list_user_folder(folder, {.depth = std::numeric_limits<std::size_t>::max(),
                                                                         .entries_max = limits::kTrainPicturesMax}));
  std::erase_if(entries,
                [](const UserEntry& entry) { return is_saved_output(entry.name) || entry.name.ends_with("/answer.json"); });
  return entries;
}

Result<std::vector<std::string>> image_candidates(const std::string& folder) {
  TIDELINE_TRY(std::vector<UserEntry> entries, input_tree(folder));
  std::vector<std::string> names;
  for (UserEntry& entry : entries)
    if (!entry.is_folder) names.push_back(std::move(entry.name));
  return names;
}

}  // namespace tideline
