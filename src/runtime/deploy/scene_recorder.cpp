#include "runtime/deploy/scene_recorder.h"

#include <bit>
#include <utility>

#include "core/platform/wall_time.h"
#include "core/tensor/lists.h"

namespace tideline {

void SceneFrames::add(std::vector<Tensor> inputs) {
  for (const Tensor& input : inputs) bytes += input.data.size();
  tensors.push_back(share_inputs(std::move(inputs)));
}

SceneFrames SceneRecorder::record(Nanos timeout, Millis gap, const CancelToken& cancel) {
  constexpr std::chrono::milliseconds kPoll{200};
  const MutexLock lock(mutex_);
  sample_ = static_cast<std::uint64_t>(wall_ms());
  gap_ = gap;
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

bool SceneRecorder::admit(std::uint64_t sample, Millis taken, std::size_t hash) {
  if (sample == 0 || sample != sample_ || frames_.is_full()) return false;
  if (frames_.count() == 0) {
    first_taken_ = taken;
  } else {
    // The gap also leaves out retries and hedges. A repeated input, such as that of a health check, is no further evidence.
    if ((gap_ > Millis(0) && taken - last_taken_ < gap_) || hash == last_hash_) return false;
    if (gap_ > Millis(0)) frames_.rate_hz = 1e3 * static_cast<double>(frames_.count()) / (taken - first_taken_).count();
  }
  last_taken_ = taken;
  last_hash_ = hash;
  last_added_ = std::chrono::steady_clock::now();
  return true;
}

void SceneRecorder::add(std::uint64_t sample, Millis taken, std::string_view file) {
  const std::size_t hash = std::hash<std::string_view>()(file);
  const MutexLock lock(mutex_);
  if (admit(sample, taken, hash)) frames_.add(std::string(file));
}

void SceneRecorder::add(std::uint64_t sample, Millis taken, const std::vector<Tensor>& inputs) {
  std::size_t hash = 0;
  for (const Tensor& input : inputs)
    hash =
        std::rotl(hash, 1) ^ std::hash<std::string_view>()({reinterpret_cast<const char*>(input.data.data()), input.data.size()});
  const MutexLock lock(mutex_);
  if (admit(sample, taken, hash)) frames_.add(copies_of(inputs));
}

}  // namespace tideline
