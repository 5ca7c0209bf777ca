// OwedLeaves: the visits whose enter a destination may have received, and whose leave it has not. It is for a process whose disk
// ends with it, and with that its spools and its journal of visits: the successor reads this record and sends those leaves.
// Visits that are only queued need no record, because the successor finds them again in the results that nodes hold. Thread-safe.
#pragma once

#include <cstddef>
#include <functional>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/log.h"
#include "runtime/sinks/sink.h"

namespace tideline::answers {

// A spooled event has only its line, which begins with the id. Empty for a damaged one.
std::string_view id_in_line(std::string_view line);

class OwedLeaves {
 public:
  // Of the enters; some 700 visits. Past it the oldest are forgotten, with a warning.
  static constexpr std::size_t kBytesMax = 300'000;

  // `inherited`: text() of the predecessor; damaged lines are skipped. `store` saves text(), and is called before an enter is
  // sent, on the delivery threads.
  OwedLeaves(std::string_view inherited, std::function<void()> store);

  // A JSON line for each visit and destination.
  std::string text() const;

  // `destination` is a Destination::key. Records the enters at the front of the batch, and returns the part that may be sent.
  EventBatch before_send(const std::string& destination, EventBatch events);
  // The destination has accepted the event, or refused it for good.
  void after_send(const std::string& destination, const Event& event);
  // For an edit that replaces the task's destination.
  void redirect(const std::string& task, const std::string& from, const std::string& to);
  // Task and destination of the leaves that take_inherited() has not returned yet.
  std::set<std::pair<std::string, std::string>> unclaimed() const;
  // The leaves that the predecessor owed, once. Each follows its enter if that was not confirmed.
  std::vector<Event> take_inherited(const std::string& destination);

 private:
  struct Owed {
    std::string destination;
    std::string task;
    std::string visit;
    std::string enter;  // its line
    bool is_confirmed = false;
    bool is_inherited = false;
  };
  // These two require mutex_.
  std::vector<Owed>::iterator find(const std::string& destination, std::string_view visit);
  void enforce_limit();

  const std::function<void()> store_;
  mutable std::mutex mutex_;
  std::vector<Owed> owed_;  // the oldest first; guarded by mutex_
  LogLimit overflow_log_;
};

}  // namespace tideline::answers
