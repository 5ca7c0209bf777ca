#include "node/daemon/host_health.h"

#include <algorithm>

#include <sys/statvfs.h>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/platform/wall_time.h"
#include "net/access/account.h"
#include "net/trust/credentials.h"

namespace tideline {
namespace {

constexpr std::size_t kOpenToBytesMax = 400;

}  // namespace

void add_health(const NodeOptions& options, wire::NodeStatus& status) {
  // 0 would mean that the fields are absent, and a board without a clock starts there.
  status.clock_unix_ms = static_cast<std::uint64_t>(std::max<std::int64_t>(wall_ms(), 1));
  struct statvfs disk {};
  if (::statvfs(options.store_folder.c_str(), &disk) == 0 && (disk.f_flag & ST_RDONLY) == 0)
    status.disk_free_bytes = std::uint64_t{disk.f_bavail} * disk.f_frsize;
  const auto& credentials = options.access.credentials;
  if (const auto own = credentials ? credentials->identity() : account::joined_identity())
    status.certificate_expiry_unix_s =
        static_cast<std::uint64_t>(std::max<std::int64_t>(own->not_after.time_since_epoch().count(), 1));
  if (!credentials)
    status.open_to = printable(fmt::format("{}", fmt::join(to_strings(options.access.open_to), " ")), kOpenToBytesMax);
}

}  // namespace tideline
