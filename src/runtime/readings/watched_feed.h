// WatchedFeed: a ReadingFeed that reports a column which may name machines, in its line about columns and in the log.
// Thread-safe.
#pragma once

#include <mutex>
#include <string_view>

#include "core/series/sensor_column.h"
#include "runtime/readings/reading_feed.h"

namespace tideline {

class WatchedFeed : public ReadingFeed {
 public:
  using ReadingFeed::ReadingFeed;

  // Every reading as it was parsed. `topic`: empty if the source has only one.
  void watch(const series::Reading& reading, std::string_view topic);
  FrameCounts counts() const override;

 private:
  mutable std::mutex watch_mutex_;
  series::SensorColumnWatch watch_{format()};
};

}  // namespace tideline
