// LogFile: the file of an input spool, to which entries are only appended (docs/internals/stored-formats.md). An entry survives a
// crash of the process once append() has returned. The file is locked while it is open. Not thread-safe.
//
// Error codes say what to do:
//   kUnsupported  a later release wrote it; it is left unchanged
//   kOverloaded   another process holds its lock
//   kNotFound     the disk cannot be read or written: retry later
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/platform/descriptor.h"

namespace tideline {

struct LogContent {
  std::string entries;      // joined
  bool is_damaged = false;  // ... up to the damage. A last entry that was cut off is no damage
  bool is_behind = false;   // bytes follow the last whole entry, so later entries are missing
};
// Of a whole file.
Result<LogContent> parse_log_file(std::string_view bytes);

class LogFile {
 public:
  // `name` is recorded for people.
  LogFile(std::string path, std::string name) : path_(std::move(path)), name_(std::move(name)) {}

  // Empty if there is no file.
  Result<LogContent> read();
  // Replaces the file by one with this entry, atomically and also across a power cut.
  Status replace(std::string_view entry);
  // REQUIRES: replace() has succeeded, and no call has failed since.
  Status append(std::string_view entry);
  // Records that entries are missing, until the next replace(). It needs no free block.
  void mark_behind();
  // False when the file has been deleted or replaced by somebody else.
  bool is_in_place() const;
  // Whether the last write has failed for lack of space.
  bool is_disk_full() const { return is_disk_full_; }
  // Closes and deletes the file.
  void remove();

 private:
  Error system_error(std::string_view action);
  Status lock(const Descriptor& file);
  Status write(const Descriptor& file, std::string_view bytes);

  const std::string path_;
  const std::string name_;
  Descriptor file_;
  std::size_t whole_bytes_ = 0;  // the size at which the file ends with a whole entry; 0: it is behind
  bool is_disk_full_ = false;
};

}  // namespace tideline
