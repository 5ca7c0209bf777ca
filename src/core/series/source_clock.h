// SourceClock: turns the written times of one source into times (docs/guides/sensors.md#times). It decides the format once for
// each sensor, and follows the order of the readings through midnight and the end of summer time. Not thread-safe.
#pragma once

#include <functional>
#include <memory>
#include <string_view>

#include "core/base/result.h"
#include "core/series/reading.h"

namespace tideline::series {

class SourceClock {
 public:
  // Gives the readings of a text, the same each time that it is called.
  using Walk = std::function<Status(const TakeReading&)>;

  explicit SourceClock(const ReadingFormat& format);
  ~SourceClock();
  SourceClock(const SourceClock&) = delete;
  SourceClock& operator=(const SourceClock&) = delete;

  // Sets the time of the next reading of a stream, or its fault. kInvalidArgument if the order of day, month and year is not
  // known and matters.
  Status resolve(Reading& reading, const ReadingArrival& arrival);
  // The same for a whole text, whose later readings can decide about earlier ones. Gives them oldest first. Any ambiguity is
  // kInvalidArgument, and comes before the first reading. `name` is for messages, and may be empty.
  Status resolve_all(const Walk& walk, std::string_view name, const ReadingArrival& arrival, const TakeReading& take);

 private:
  struct State;
  const std::unique_ptr<State> state_;
};

}  // namespace tideline::series
