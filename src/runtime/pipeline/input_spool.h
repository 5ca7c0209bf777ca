// InputSpool: the log of one source in a Spool: a checkpoint, and the records since. Not thread-safe.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/base/backoff.h"
#include "core/base/result.h"
#include "runtime/sinks/spool.h"

namespace tideline {

class InputSpool {
 public:
  // `name` is recorded for people. `checkpoint` returns a record that replaces all earlier ones.
  InputSpool(std::string path, std::string name, std::function<std::string()> checkpoint)
      : path_(std::move(path)), name_(std::move(name)), checkpoint_(std::move(checkpoint)) {}

  struct Stored {
    std::string log;          // all records
    bool is_damaged = false;  // ... up to the damage; the file has been set aside
  };
  // Call it first, and until it succeeds. An error: the file exists and cannot be opened.
  Result<Stored> load();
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
  // Deletes the file. The last call.
  void discard();

 private:
  Status write(const std::string& record);
  void set_aside(const Error& damage);

  const std::string path_;
  const std::string name_;
  const std::function<std::string()> checkpoint_;
  std::optional<answers::Spool> spool_;
  std::vector<std::int64_t> rows_;
  std::string added_;
  std::size_t bytes_left_ = 0;  // until the next checkpoint
  std::string error_;
  Backoff backoff_{std::chrono::milliseconds(250), std::chrono::seconds(2)};
  SteadyTime retry_at_;
};

}  // namespace tideline
