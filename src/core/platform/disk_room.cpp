#include "core/platform/disk_room.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline {
namespace {

// Small, because a disk that other files have nearly filled must still bridge an outage.
constexpr Bytes kDiskReserveMax = 250'000'000;
constexpr Bytes kDiskPerReserve = 50;

}  // namespace

std::string DiskRoom::describe() const {
  return fmt::format("the disk has {} left, and takes no more results at {}", format_bytes(free), format_bytes(reserve));
}

DiskRoom disk_room(const std::string& path) {
  std::error_code error;
  std::filesystem::space_info space = std::filesystem::space(path, error);
  if (error) space = std::filesystem::space(std::filesystem::absolute(path, error).parent_path(), error);
  if (error) return {};
  return {.free = space.available, .reserve = std::min<Bytes>(space.capacity / kDiskPerReserve, kDiskReserveMax)};
}

Status check_disk_room(const std::string& path, Bytes bytes) {
  const DiskRoom room = disk_room(path);
  if (room.reserve == 0 || room.free >= room.reserve + bytes) return {};
  return Error{ErrorCode::kOverloaded, fmt::format("cannot write {}: the disk is full, except for its reserve of {}",
                                                   printable(path, 400), format_bytes(room.reserve))};
}

}  // namespace tideline
