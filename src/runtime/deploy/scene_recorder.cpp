#include "runtime/deploy/scene_recorder.h"

#include <utility>

#include "core/platform/wall_time.h"

namespace tideline {

SceneFrames SceneRecorder::record(Nanos timeout, const CancelToken& cancel) {
  constexpr std::chrono::milliseconds kPoll{200};
  const MutexLock lock(mutex_);
  sample_ = static_cast<std::uint64_t>(wall_ms());
  last_added_ = std::chrono::steady_clock::now();
  while (!cancel.cancelled() && !frames_.is_full() && std::chrono::steady_clock::now() - last_added_ < timeout) {
    const MutexPause pause(mutex_);
    (void)cancel.wait_for(kPoll);
  }
  sample_ = 0;
  return std::exchange(frames_, {});
}

std::uint64_t SceneRecorder::sample() const {
  const MutexLock lock(mutex_);
  return sample_;
}

void SceneRecorder::add(std::uint64_t sample, Millis taken, std::string_view file) {
  const MutexLock lock(mutex_);
  if (sample == 0 || sample != sample_ || frames_.is_full()) return;
  if (frames_.files.empty()) {
    first_taken_ = taken;
  } else {
    // The gap also leaves out retries and hedges. A repeated image, such as that of a health check, is no further evidence.
    if (taken - last_taken_ < SceneFrames::kGapMin || frames_.files.back() == file) return;
    frames_.rate_hz = 1e3 * static_cast<double>(frames_.files.size()) / (taken - first_taken_).count();
  }
  last_taken_ = taken;
  last_added_ = std::chrono::steady_clock::now();
  frames_.add(std::string(file));
}

}  // namespace tideline
