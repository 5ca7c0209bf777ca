// Cache: the downloaded files of one repository. Safe between threads and processes: a file appears under its name
// only when it is complete and verified, and a record only after all its files.
//
//   OWNER/NAME/COMMIT/PATH       the files, laid out as in the repository
//   OWNER/NAME/KEY.json          the Snapshot that a revision and a file name stood for
//   OWNER/NAME/HASH.partial      the start of a file, locked while it grows; the next download continues it
//   OWNER/NAME/partial-XXXXXX/   a second download of the same file; the next one removes it if its process was killed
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
  // Passes a file's bytes from `offset` on to the receiver.
  using Producer = std::function<Status(std::uint64_t offset, const Client::Receiver&)>;
  // kCorrupt if the content has another size or hash; kOverloaded if the disk is full.
  Status store(const std::string& commit, const File& file, const Producer& produce) const;

 private:
  explicit Cache(std::string folder) : folder_(std::move(folder)) {}
  std::string record_path(const Reference& reference) const;
  // Appends what the open file lacks, and verifies the whole.
  Status complete(int output, const File& file, const Producer& produce) const;

  std::string folder_;
};

}  // namespace tideline::hub
