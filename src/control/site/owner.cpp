#include "control/site/owner.h"

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>

#include <fmt/format.h>
#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/text.h"

namespace tideline::site {

Result<bool> become_owner(const std::string& folder) {
  struct stat status {};
  if (::geteuid() != 0 || ::stat(folder.c_str(), &status) != 0 || status.st_uid == 0) return false;
  const auto failure = [&](std::string_view what) {
    return Error{ErrorCode::kPermissionDenied, fmt::format("{} belongs to the user {}, {}: {}", printable(folder, 400),
                                                           status.st_uid, what, std::strerror(errno))};
  };
  const passwd* const user = ::getpwuid(status.st_uid);
  // A user without an account gets the folder's group, unless that is root's.
  const gid_t group = user != nullptr ? user->pw_gid : status.st_gid != 0 ? status.st_gid : status.st_uid;
  std::error_code ignored;
  const std::string home = user != nullptr ? user->pw_dir : std::filesystem::absolute(folder, ignored).string();
  if ((user != nullptr ? ::initgroups(user->pw_name, group) : ::setgroups(0, nullptr)) != 0 || ::setgid(group) != 0 ||
      ::setuid(status.st_uid) != 0)
    return failure("and this process cannot become that user");
  // Caches belong in that user's home.
  ::setenv("HOME", home.c_str(), 1);
  for (const char* variable : {"XDG_CACHE_HOME", "XDG_STATE_HOME", "XDG_RUNTIME_DIR"}) ::unsetenv(variable);
  if (::access(folder.c_str(), X_OK) != 0) return failure("who cannot reach it by this path");
  return true;
}

}  // namespace tideline::site
