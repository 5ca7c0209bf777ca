// WatchedFiles: small files that are read again while they are in use. Contents are compared, not times, so that a replaced
// symbolic link and two writes within one clock tick are seen. Not thread-safe.
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "core/base/hash.h"
#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline::http {

class WatchedFiles {
 public:
  // Takes the contents, in the order of the paths.
  using Load = std::function<Status(const std::vector<std::string>& contents)>;

  WatchedFiles(std::vector<std::string> paths, Load load) : paths_(std::move(paths)), load_(std::move(load)) {}
  // Reads the files, and loads them if they have changed. A load error is returned once for the same contents.
  Status read();
  // read(), at most once a second. Logs changes and errors.
  void refresh();

 private:
  const std::vector<std::string> paths_;
  const Load load_;
  std::vector<Sha256> digests_;  // of the last contents given to load_
  SteadyTime next_read_{};
  std::string last_error_;
};

}  // namespace tideline::http
