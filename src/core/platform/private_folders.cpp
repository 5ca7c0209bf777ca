#include "core/platform/private_folders.h"

#include <cerrno>

#include <sys/stat.h>

namespace tideline {

std::error_code make_private_folders(const std::filesystem::path& folder) {
  std::filesystem::path path;
  for (const std::filesystem::path& part : folder) {
    path /= part;
    if (::mkdir(path.c_str(), S_IRWXU) == 0) continue;
    const int reason = errno == EEXIST ? ENOTDIR : errno;
    if (std::error_code unknown; !std::filesystem::is_directory(path, unknown)) return {reason, std::generic_category()};
  }
  return {};
}

bool is_shared_with_group(const std::filesystem::path& folder) {
  std::error_code failure;
  const std::filesystem::perms mode = std::filesystem::status(folder, failure).permissions();
  return !failure && (mode & std::filesystem::perms::set_gid) != std::filesystem::perms::none;
}

}  // namespace tideline
