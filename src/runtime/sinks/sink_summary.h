// The line about a sink that a command prints when it ends.
#pragma once

#include <string>

#include "runtime/sinks/sink_status.h"

namespace tideline::answers {

// "events.jsonl: 12 delivered, 3 lost (the reason)"
inline std::string summary_line(const SinkStatus& sink) {
  std::string line = sink.name + ": " + std::to_string(sink.delivered) + " delivered";
  if (sink.queued > 0) line += ", " + std::to_string(sink.queued) + " queued";
  if (sink.lost > 0) line += ", " + std::to_string(sink.lost) + " lost";
  if (const std::string& error = sink.error.empty() && sink.lost > 0 ? sink.last_error : sink.error; !error.empty())
    line += " (" + error + ")";
  return line;
}

}  // namespace tideline::answers
