// Statistics: one model version's counters, as Triton's statistics extension reports them. Thread-safe.
#pragma once

#include <cstdint>
#include <string>

#include <nlohmann/json_fwd.hpp>

#include "core/base/mutex.h"
#include "core/base/units.h"

namespace tideline::kserve {

class Statistics {
 public:
  // Every inference request, when it has its response.
  void add_request(bool has_succeeded, Nanos time);
  // The phases of one that has succeeded: waiting, decoding, and the rest.
  void add_phases(Nanos queue, Nanos input, Nanos infer);
  // An element of "model_stats".
  nlohmann::ordered_json report(const std::string& name, const std::string& version) const;

 private:
  struct Duration {
    std::uint64_t count = 0;
    Nanos time{0};
    void add(Nanos more) {
      ++count;
      time += more;
    }
  };

  mutable Mutex mutex_;
  Duration success_ TIDELINE_GUARDED_BY(mutex_);
  Duration fail_ TIDELINE_GUARDED_BY(mutex_);
  Duration queue_ TIDELINE_GUARDED_BY(mutex_);
  Duration input_ TIDELINE_GUARDED_BY(mutex_);
  Duration infer_ TIDELINE_GUARDED_BY(mutex_);
  std::int64_t last_ms_ TIDELINE_GUARDED_BY(mutex_) = 0;
};

}  // namespace tideline::kserve
