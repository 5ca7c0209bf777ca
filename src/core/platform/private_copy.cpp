#include "core/platform/private_copy.h"

#include <cerrno>
#include <cstdio>
#include <cstring>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/sendfile.h>
#include <unistd.h>

#include "core/base/text.h"
#include "core/platform/descriptor.h"

namespace tideline {

Status copy_private_file(const std::string& original, const std::string& path) {
  constexpr std::size_t kPieceBytes = 1 << 20;
  const std::string partial = path + ".partial";
  ::unlink(partial.c_str());
  const Descriptor to(::open(partial.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  const Descriptor from(::open(original.c_str(), O_RDONLY | O_CLOEXEC));
  ssize_t sent = from && to ? 1 : -1;
  while (sent > 0) sent = ::sendfile(to.get(), from.get(), nullptr, kPieceBytes);
  if (sent == 0 && ::fsync(to.get()) == 0 && ::rename(partial.c_str(), path.c_str()) == 0) return {};
  Error error{ErrorCode::kInvalidArgument,
              fmt::format("cannot copy {} to {}: {}", printable(original, 400), printable(path, 400), std::strerror(errno))};
  ::unlink(partial.c_str());
  return error;
}

}  // namespace tideline
