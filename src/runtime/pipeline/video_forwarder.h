// VideoForwarder: sends a camera's own packets along one route instead of the pictures that were decoded from them
// (docs/internals/formats/sources.md#forwarding-video). Each request brings what the route's decoder lacks, so frames may be
// gated, dropped or run on other routes in between. A request without video, or whose video is not decoded, sends its picture.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "core/base/mutex.h"
#include "runtime/executors/executor.h"

namespace tideline {

class VideoForwarder final : public Executor {
 public:
  // After a longer pause, as behind a motion gate, a picture is sent if it is smaller than the packets since its key frame.
  static constexpr std::chrono::seconds kPauseMax{3};
  // After so many requests in a row whose video was not decoded, the route gets only pictures.
  static constexpr int kFailuresMax = 8;

  // `route`: of a plan with the codec `video`. `picture`: the position of the image among the inputs. `scale`: as in VideoPiece.
  VideoForwarder(std::shared_ptr<Executor> route, std::size_t picture, std::string scale)
      : route_(std::move(route)), picture_(picture), scale_(std::move(scale)) {}

  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override;

 private:
  class Call;

  // `restarts`: their count when the request was sent.
  void note_outcome(std::uint64_t restarts, bool is_decoded);

  const std::shared_ptr<Executor> route_;
  const std::size_t picture_;
  const std::string scale_;
  Mutex order_;  // Pieces leave in the order in which they are made. It is taken before `mutex_`.
  std::optional<SteadyTime> last_arrival_ TIDELINE_GUARDED_BY(order_);
  Mutex mutex_;
  std::optional<std::uint64_t> next_ TIDELINE_GUARDED_BY(mutex_);  // the packet that the decoder expects
  std::uint64_t restarts_ TIDELINE_GUARDED_BY(mutex_) = 0;
  int failures_ TIDELINE_GUARDED_BY(mutex_) = 0;
};

}  // namespace tideline
