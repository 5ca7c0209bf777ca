#include "core/platform/open_files.h"

#include <sys/resource.h>

#include <algorithm>

#include <fmt/format.h>

namespace tideline {
namespace {

// Twice what the node with the most connections needs. Child processes inherit it, and some close every number below it.
constexpr rlim_t kOpenFilesWanted = 131'072;
// A sink takes up to four: a connection, a name lookup, and a spool with its log.
constexpr rlim_t kReservedFilesMax = 256;

rlim_t reserved_of(rlim_t limit) { return std::min(limit / 8, kReservedFilesMax); }

}  // namespace

std::uint64_t open_file_limit() {
  rlimit files{};
  return ::getrlimit(RLIMIT_NOFILE, &files) == 0 ? files.rlim_cur : RLIM_INFINITY;
}

void raise_open_file_limit() {
  rlimit files{};
  if (::getrlimit(RLIMIT_NOFILE, &files) != 0) return;
  files.rlim_cur = std::max(files.rlim_cur, std::min(files.rlim_max, kOpenFilesWanted));
  ::setrlimit(RLIMIT_NOFILE, &files);
}

bool is_reserved_descriptor(int descriptor) {
  const rlim_t limit = open_file_limit();
  return descriptor >= 0 && static_cast<rlim_t>(descriptor) >= limit - reserved_of(limit);
}

std::string open_file_limit_text() {
  const rlim_t limit = open_file_limit();
  return fmt::format(
      "the limit of {} open files is reached ({} are reserved for sinks and state); raise the hard limit with `ulimit -n` or "
      "LimitNOFILE=",
      limit, reserved_of(limit));
}

}  // namespace tideline
