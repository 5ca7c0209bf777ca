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

}  // namespace tideline
