// Cache: the downloaded files of one repository. Safe between threads and processes without a lock: a file appears under its name
// only when it is complete and verified, and a record only after all its files.
//
//   OWNER/NAME/COMMIT/PATH       the files, laid out as in the repository
//   OWNER/NAME/KEY.json          the Snapshot that a revision and a file name stood for
//   OWNER/NAME/partial-XXXXXX/   a download in progress; the next one removes it if its process was killed
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "core/base/control.h"
#include "models/hub/client.h"
#include "models/hub/listing.h"

namespace tideline::hub {

class Cache {
 public:
  // In $XDG_CACHE_HOME/tideline/hub, or ~/.cache/tideline/hub. Creates nothing.
  static Result<Cache> of(const Reference& reference);

  // Nothing unless there is a record and all its files have their hashes.
  std::optional<Snapshot> find(const Reference& reference) const;
  Status record(const Reference& reference, const Snapshot& snapshot) const;

  std::string path_of(const std::string& commit, const File& file) const;
  bool has(const std::string& commit, const File& file) const;
  // Stores what `produce` passes to its receiver. kCorrupt if that has another size or hash; kOverloaded if the disk is full.
  Status store(const std::string& commit, const File& file, const std::function<Status(const Client::Receiver&)>& produce) const;

 private:
  explicit Cache(std::string folder) : folder_(std::move(folder)) {}
  std::string record_path(const Reference& reference) const;

  std::string folder_;
};

}  // namespace tideline::hub
