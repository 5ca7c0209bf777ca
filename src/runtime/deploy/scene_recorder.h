// SceneRecorder: collects the frames of a running task for a fit. Thread-safe.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/mutex.h"
#include "core/base/units.h"

namespace tideline {

// Consecutive frames of a source, as image files.
struct SceneFrames {
  static constexpr std::size_t kCountMin = 40, kCountMax = 160;
  static constexpr Bytes kBytesMax = Bytes{256} << 20U;
  // Frames that are closer together add little evidence.
  static constexpr double kRateMax = 5;
  // With room for a camera's jitter.
  static constexpr Millis kGapMin{900 / kRateMax};

  std::vector<std::string> files = {};
  Bytes bytes = 0;
  double rate_hz = 0;

  bool is_full() const { return files.size() >= kCountMax || bytes >= kBytesMax; }
  void add(std::string file) { bytes += files.emplace_back(std::move(file)).size(); }
};

class SceneRecorder {
 public:
  // Waits for the next frames, until they are full or none comes for `timeout`. One call at a time.
  SceneFrames record(Nanos timeout, const CancelToken& cancel);
  // Identifies the present recording; 0: there is none.
  std::uint64_t sample() const;
  // Ignored unless `sample` is the present one. `taken`: on any clock of the source.
  void add(std::uint64_t sample, Millis taken, std::string_view file);

 private:
  mutable Mutex mutex_;
  std::uint64_t sample_ TIDELINE_GUARDED_BY(mutex_) = 0;
  SceneFrames frames_ TIDELINE_GUARDED_BY(mutex_);
  Millis first_taken_ TIDELINE_GUARDED_BY(mutex_){};
  Millis last_taken_ TIDELINE_GUARDED_BY(mutex_){};
  SteadyTime last_added_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline
