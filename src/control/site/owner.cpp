#include "control/site/owner.h"

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>

#include <fcntl.h>
#include <fmt/format.h>
#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/text.h"

namespace tideline::site {
namespace {

Error owner_failure(const std::string& folder, uid_t user, std::string_view what) {
  return {ErrorCode::kPermissionDenied,
          fmt::format("{} belongs to the user {}, {}: {}", printable(folder, 400), user, what, std::strerror(errno))};
}

// Takes the owner's groups, drops a TMPDIR that is root's alone, and returns that user; 0 if the user need not change.
Result<uid_t> take_owners_identity(const std::string& folder, int (*set_user)(uid_t)) {
  struct stat status {};
  if (::geteuid() != 0 || ::stat(folder.c_str(), &status) != 0 || status.st_uid == 0) return uid_t{0};
  const passwd* const user = ::getpwuid(status.st_uid);
  // A user without an account gets the folder's group, unless that is root's.
  const gid_t group = user != nullptr ? user->pw_gid : status.st_gid != 0 ? status.st_gid : status.st_uid;
  if ((user != nullptr ? ::initgroups(user->pw_name, group) : ::setgroups(0, nullptr)) != 0 || ::setgid(group) != 0 ||
      set_user(status.st_uid) != 0)
    return owner_failure(folder, status.st_uid, "and this process cannot become that user");
  if (const char* const temporary = std::getenv("TMPDIR");
      temporary != nullptr && ::faccessat(AT_FDCWD, temporary, W_OK | X_OK, AT_EACCESS) != 0)
    ::unsetenv("TMPDIR");
  return status.st_uid;
}

}  // namespace

Result<uid_t> with_owners_rights(const std::string& folder, const std::function<void()>& body) {
  TIDELINE_TRY(const uid_t owner, take_owners_identity(folder, ::seteuid));
  if (owner == 0) return owner;
  body();
  if (::seteuid(0) != 0) return owner_failure(folder, owner, "and this process cannot become root again");
  return owner;
}

Result<bool> become_owner(const std::string& folder) {
  TIDELINE_TRY(const uid_t owner, take_owners_identity(folder, ::setuid));
  if (owner == 0) return false;
  const passwd* const user = ::getpwuid(owner);
  std::error_code ignored;
  const std::string home = user != nullptr ? user->pw_dir : std::filesystem::absolute(folder, ignored).string();
  // Caches belong in that user's home.
  ::setenv("HOME", home.c_str(), 1);
  for (const char* variable : {"XDG_CACHE_HOME", "XDG_STATE_HOME", "XDG_RUNTIME_DIR"}) ::unsetenv(variable);
  if (::access(folder.c_str(), X_OK) != 0) return owner_failure(folder, owner, "who cannot reach it by this path");
  return true;
}

}  // namespace tideline::site
