#include "core/platform/writable.h"

#include <cerrno>
#include <cstdlib>
#include <cstring>

#include <fcntl.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/base/units.h"
#include "core/platform/descriptor.h"
#include "core/platform/files.h"

namespace tideline {

Status check_writable(const std::string& folder, std::uint64_t bytes) {
  TIDELINE_CHECK_OK(make_folders(folder));
  std::string name = folder + "/.tideline-XXXXXX";
  const Descriptor file(::mkostemp(name.data(), O_CLOEXEC));
  if (!file)
    return Error{ErrorCode::kInvalidArgument, fmt::format("cannot write into '{}': {}", printable(folder), std::strerror(errno))};
  // Some file systems cannot reserve room: there what they say is free must do.
  int failure = bytes > 0 && ::fallocate(file.get(), 0, 0, static_cast<off_t>(bytes)) != 0 ? errno : 0;
  if (failure != 0 && failure != ENOSPC && failure != EDQUOT && failure != EFBIG) {
    struct statvfs room {};
    const bool is_short = ::fstatvfs(file.get(), &room) == 0 && std::uint64_t{room.f_bavail} * room.f_frsize < bytes;
    failure = is_short ? ENOSPC : 0;
  }
  ::unlink(name.c_str());
  if (failure == 0) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("cannot write {} into '{}': {}", format_bytes(bytes), printable(folder), std::strerror(failure))};
}

}  // namespace tideline
