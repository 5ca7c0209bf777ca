// SinkStatus: delivery counters and health of one sink, for `fleet status` and the dashboard. A value.
#pragma once

#include <cstdint>
#include <string>

namespace tideline::answers {

// Counters start at zero when the program starts.
struct SinkStatus {
  std::string name;  // the destination, without secrets
  std::string kind;  // "file", "command", "mqtt", "post" or "pictures"; "orphan" for a spool that belongs to no configured sink
  std::uint64_t delivered = 0;
  std::uint64_t queued = 0;  // in memory or in the spool
  std::uint64_t lost = 0;
  std::string error;        // the current problem; empty when the sink is healthy
  std::string last_error;   // the most recent problem or reason for a loss; kept after recovery
  std::string id = {};      // the same across restarts and edits for as long as its spool is; empty for an orphan
  bool is_failing = false;  // the last attempt to send has failed; known only in the process of the sink
  bool operator==(const SinkStatus&) const = default;
};

}  // namespace tideline::answers
