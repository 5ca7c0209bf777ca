#include "planning/choose/profile_file.h"

#include <string_view>

#include "core/base/limits.h"
#include "core/platform/files.h"

namespace tideline {

Result<Profile> read_profile_file(const std::string& file) {
  constexpr std::string_view kShortSuffix = ".short.profile.json";
  const auto text = read_file(file, limits::kConfigFileBytesMax);
  if (text) return parse_profile(*text, file);
  if (!file.ends_with(kShortSuffix)) return text.error();
  for (const char* const suffix : {".profile.json", ".inherited.profile.json"}) {
    const std::string full = file.substr(0, file.size() - kShortSuffix.size()) + suffix;
    if (const auto successor = read_file(full, limits::kConfigFileBytesMax)) return parse_profile(*successor, full);
  }
  return text.error();
}

}  // namespace tideline
