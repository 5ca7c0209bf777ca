// SinkHealth: the counters and errors of one sink, and the log lines that follow from them. Thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/base/units.h"
#include "runtime/sinks/sink_status.h"

namespace tideline::answers {

class SinkHealth {
 public:
  SinkHealth(std::string name, std::string kind) : name_(std::move(name)), kind_(std::move(kind)) {}
  const std::string& name() const { return name_; }

  void count_delivered(std::uint64_t count);
  void count_lost(std::uint64_t count, const std::string& reason);
  // The destination refused one event for good. It counts as lost, and the sink is unhealthy until it accepts another.
  void count_rejected(const std::string& reason);
  // Empty: the problem is over.
  void set_send_error(const std::string& error);
  void set_spool_error(const std::string& error);
  // When the call to the sink that is now running began; nothing between calls.
  void set_busy_since(std::optional<SteadyTime> since);
  // A problem that costs no event. Each text is logged once.
  void warn(const std::string& text);

  bool is_failing() const;
  // Without `queued`.
  SinkStatus status() const;
  // Lines for the log since the last call. Repeated errors and losses are rate-limited, unless this is the last call.
  std::vector<std::string> take_news(bool is_last);

 private:
  struct Problem {
    std::string logged;  // what the log last said about it; empty: that all is well
    std::optional<SteadyTime> logged_at;
  };
  std::string send_error() const;

  const std::string name_;
  const std::string kind_;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::uint64_t delivered_ = 0;
  std::uint64_t lost_ = 0;
  std::string send_error_;
  std::string spool_error_;
  std::string rejection_;
  std::string last_error_;
  std::optional<SteadyTime> busy_since_;
  Problem send_problem_;
  Problem spool_problem_;
  std::map<std::string, std::uint64_t> unlogged_losses_;  // by reason
  std::optional<SteadyTime> losses_logged_at_;
  std::set<std::string> warned_;
  std::vector<std::string> unlogged_warnings_;
};

}  // namespace tideline::answers
