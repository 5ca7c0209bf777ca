// RestingVisits: keeps a parked car from being announced again after a restart or a camera's outage. Objects that had stayed for
// a while when the results stopped are taken to be those of the same zone and label that are there when they resume.
//
// For one camera and one sink. Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "runtime/sinks/visit.h"

namespace tideline::answers {

class RestingVisits {
 public:
  using Resting = std::map<std::string, std::size_t>;  // by "ZONE LABEL"

  // `resting`: from before a restart.
  explicit RestingVisits(Resting resting) : resting_(std::move(resting)) {}

  // Takes each enter and leave. Returns whether the object has come or gone.
  bool is_news(const Visit& visit);
  // Takes each frame, after the visits that it has caused. Returns whether resting() has changed.
  bool see_frame(std::int64_t taken_ms);
  const Resting& resting() const { return resting_; }

 private:
  struct Open {
    std::string subject;
    std::int64_t rests_from_ms = 0;
  };
  void resume(std::int64_t time_ms);

  Resting resting_;
  Resting unclaimed_;                       // of those before the interruption
  std::optional<std::int64_t> resumed_ms_;  // the first frame after it
  std::map<std::string, Open> open_;        // by id
};

}  // namespace tideline::answers
