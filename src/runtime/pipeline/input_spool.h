// InputSpool: the log of one source in a LogFile: a checkpoint, and the records since. Not thread-safe.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "core/base/backoff.h"
#include "core/base/result.h"
#include "runtime/pipeline/log_file.h"
#include "runtime/sinks/spool.h"

namespace tideline {

class InputSpool {
 public:
  // `stem`: the path without its ending. `name` is recorded for people. `checkpoint` returns a record that replaces all earlier
  // ones.
  InputSpool(const std::string& stem, std::string name, std::function<std::string()> checkpoint)
      : path_(stem + ".log"), older_path_(stem + ".sqlite"), name_(std::move(name)), checkpoint_(std::move(checkpoint)) {}

  // Call it first, and until it succeeds. An error: the file exists and cannot be opened. A damaged one is set aside.
  Result<LogContent> load();
  // Adds a record to the next commit. It must be applied before any other call.
  void add(const std::string& record);
  // Stores the added records, and then `record`, which has not been applied yet. After an error `record` is not stored, and the
  // next checkpoint covers the others.
  Status commit(const std::string& record);
  // The next commit begins with a checkpoint, and does not wait for a retry.
  void renew();
  bool is_behind() const { return !added_.empty() || !error_.empty(); }
  // Of the last commit.
  const std::string& error() const { return error_; }
  bool is_disk_full() const { return !error_.empty() && file_.is_disk_full(); }
  // Deletes the file. The last call.
  void discard();

 private:
  Result<LogContent> load_older();
  void discard_older();
  Status write(const std::string& record);

  const std::string path_;
  const std::string older_path_;  // of version 2
  const std::string name_;
  const std::function<std::string()> checkpoint_;
  LogFile file_{path_, name_};
  std::optional<answers::Spool> older_;  // until the first checkpoint has replaced it
  std::string added_;
  std::size_t bytes_left_ = 0;  // until the next checkpoint
  std::string error_;
  Backoff backoff_{std::chrono::milliseconds(250), std::chrono::seconds(2)};
  SteadyTime retry_at_;
};

}  // namespace tideline
