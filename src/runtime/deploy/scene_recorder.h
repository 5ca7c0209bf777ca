// SceneRecorder: collects the frames of a running task for a fit. Thread-safe.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/mutex.h"
#include "core/base/units.h"
#include "runtime/executors/executor.h"

namespace tideline {

// Consecutive frames of a source: image files, or the tensors of a model that takes no images.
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
  std::vector<SharedInputs> tensors = {};

  std::size_t count() const { return files.size() + tensors.size(); }
  bool is_full() const { return count() >= kCountMax || bytes >= kBytesMax; }
  void add(std::vector<Tensor> inputs);
  void add(std::string file) { bytes += files.emplace_back(std::move(file)).size(); }
};

class SceneRecorder {
 public:
  // Waits for the next frames, until they are full or none comes for `timeout`. One call at a time.
  // `gap`: the least time between two of them.
  SceneFrames record(Nanos timeout, Millis gap, const CancelToken& cancel);
  // Identifies the present recording; 0: there is none.
  std::uint64_t sample() const;
  // Ignored unless `sample` is the present one. `taken`: on any clock of the source.
  void add(std::uint64_t sample, Millis taken, std::string_view file);
  void add(std::uint64_t sample, Millis taken, const std::vector<Tensor>& inputs);

 private:
  // Whether to add the frame with that hash, whose time it then notes.
  bool admit(std::uint64_t sample, Millis taken, std::size_t hash) TIDELINE_REQUIRES(mutex_);

  mutable Mutex mutex_;
  std::uint64_t sample_ TIDELINE_GUARDED_BY(mutex_) = 0;
  SceneFrames frames_ TIDELINE_GUARDED_BY(mutex_);
  Millis gap_ TIDELINE_GUARDED_BY(mutex_){};
  std::size_t last_hash_ TIDELINE_GUARDED_BY(mutex_) = 0;
  Millis first_taken_ TIDELINE_GUARDED_BY(mutex_){};
  Millis last_taken_ TIDELINE_GUARDED_BY(mutex_){};
  SteadyTime last_added_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline
