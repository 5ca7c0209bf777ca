// DiskRoom: the one limit of stores that have no retention. They fill the disk up to a reserve, which is left to the system and
// to the last writes of a shutdown. Thread-safe.
#pragma once

#include <string>

#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline {

struct DiskRoom {
  Bytes free = 0;
  Bytes reserve = 0;  // 0 if the disk could not be asked: the write then reports the cause

  // Whether it is time for an alarm.
  bool is_low() const { return free < 4 * reserve; }
  std::string describe() const;
};

// Of the disk that has this file or folder, or would have it.
DiskRoom disk_room(const std::string& path);

// kOverloaded if `bytes` more at `path` would reach into the reserve.
Status check_disk_room(const std::string& path, Bytes bytes);

}  // namespace tideline
