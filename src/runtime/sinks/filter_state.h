// FilterState: what filters last reported, kept in a small file, so that a person who leaves during a restart is reported as
// gone, and alarms and cooldowns continue. Thread-safe.
//
// The file is written a few seconds after a change, by a thread of its own, and by the destructor. It is a hint: one that is
// missing, damaged or cannot be written costs at most that one event.
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <thread>

#include "core/base/cancel.h"
#include "runtime/sinks/event_filter.h"

namespace tideline::answers {

class FilterState {
 public:
  // Throws std::system_error when the system has no thread.
  explicit FilterState(std::string path);
  ~FilterState();
  FilterState(const FilterState&) = delete;
  FilterState& operator=(const FilterState&) = delete;

  // `key` names a destination, a task and a source.
  Counts get(const std::string& key) const;
  void set(const std::string& key, const Counts& reported);
  // For one filter, whose keys begin with `prefix`. This must outlive it.
  EventFilter::Memory memory(const std::string& prefix) {
    return {.load = [this, prefix](const std::string& stream) { return get(prefix + stream); },
            .store = [this, prefix](const std::string& stream, const Counts& counts) { set(prefix + stream, counts); }};
  }

 private:
  void load();
  void save();

  const std::string path_;
  const CancelToken stopped_;
  mutable std::mutex mutex_;
  std::map<std::string, Counts> reported_;  // guarded by mutex_; without empty entries
  std::map<std::string, Counts> saved_;     // of the thread alone
  std::thread thread_;
};

}  // namespace tideline::answers
