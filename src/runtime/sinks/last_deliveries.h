// LastDeliveries: tells a run whose input has ended whether to wait for its sinks. It waits for a slow one, however long that
// takes, but not for one that fails and accepts nothing. Not thread-safe.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "core/base/units.h"
#include "runtime/sinks/sink_status.h"

namespace tideline::answers {

class LastDeliveries {
 public:
  bool are_pending(const std::vector<SinkStatus>& sinks, SteadyTime now) {
    // Longer than the longest back-off.
    constexpr std::chrono::seconds kFailingTime{15};
    bool is_pending = false;
    for (const SinkStatus& sink : sinks) {
      if (sink.queued == 0 || sink.kind == "orphan") continue;
      Progress& progress = progress_[sink.id];
      if (sink.delivered > progress.delivered) progress = {sink.delivered, now + kFailingTime};
      is_pending = is_pending || !sink.is_failing || now < progress.until;
    }
    return is_pending;
  }

 private:
  struct Progress {
    std::uint64_t delivered = 0;
    SteadyTime until;
  };
  std::map<std::string, Progress> progress_;  // by sink
};

}  // namespace tideline::answers
