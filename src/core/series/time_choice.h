// TimeChoice: of several columns or keys with dates, the time is the first that changes, with preference for a usual name
// (docs/guides/sensors.md#times). Not thread-safe.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "core/series/reading.h"

namespace tideline::series {

// Of one row or object.
inline constexpr std::size_t kPossibleTimesMax = 8;

class TimeChoice {
 public:
  // Follows Reading::possible_times.
  void observe(const Reading& reading, const ReadingArrival& arrival);
  // The name of the time so far. Nothing: no candidate has changed.
  const std::optional<std::string>& time() const { return time_; }
  // Makes that candidate the reading's written time, and lists the presumed one as unused.
  void apply(Reading& reading) const;

 private:
  // A candidate in a sensor's latest reading, as hashes, and how many readings in a row have had that text.
  struct Seen {
    std::size_t name, text, readings;
  };
  std::optional<std::string> time_;
  bool is_usual_ = false;
  std::unordered_map<std::size_t, std::vector<Seen>> latest_;  // by the hash of topic and sensor
};

}  // namespace tideline::series
