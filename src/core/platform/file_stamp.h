// Tells whether a file has changed, without reading it.
#pragma once

#include <string>

#include <fmt/format.h>
#include <sys/stat.h>

namespace tideline {

// Has the change time, which a copy cannot preserve. Empty if there is no such file.
inline std::string file_stamp(const std::string& path) {
  struct stat file {};
  if (::stat(path.c_str(), &file) != 0) return {};
  return fmt::format("{} {} {}.{}", file.st_ino, file.st_size, file.st_ctim.tv_sec, file.st_ctim.tv_nsec);
}

}  // namespace tideline
