// `--events` of `run` and `local run`: the sinks that receive an event for each result (docs/formats/events.md).
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "command.h"
#include "runtime/events/event_publisher.h"

namespace tideline::app {

class RunAnswers {
 public:
  // Before anything is printed: where events go to standard output (`-`), all the rest goes to standard error from now on.
  static Result<RunAnswers> open(const Context& context, const std::vector<std::string>& answers, const std::string& model);
  EventPublisher* publisher() const { return publisher_.get(); }
  bool uses_standard_output() const { return uses_standard_output_; }
  // Waits for slow sinks until an interruption, and prints their counters on standard error. kDisconnected if events are lost, or
  // remain in a spool.
  Status finish(const Context& context) const;

 private:
  std::unique_ptr<EventPublisher> publisher_;  // null: nobody asked for it
  bool uses_standard_output_ = false;
};

}  // namespace tideline::app
