#include "runtime/pipeline/video_forwarder.h"

#include <span>
#include <vector>

#include "core/base/error_reason.h"
#include "core/base/log.h"
#include "core/tensor/lists.h"
#include "runtime/camera/frame_video.h"

namespace tideline {
namespace {

// The errors of VideoDecoder. A full node gives a reason.
bool is_undecoded_video(const Error& error) {
  return error.code == ErrorCode::kCorrupt || (error.code == ErrorCode::kOverloaded && error.reason == ErrorReason::kNone);
}

}  // namespace

class VideoForwarder::Call final : public Pending {
 public:
  Call(VideoForwarder& owner, InferRequest request, std::uint64_t restarts, std::unique_ptr<Pending> pending)
      : owner_(owner), request_(std::move(request)), restarts_(restarts), pending_(std::move(pending)) {}

  Result<InferResponse> wait() override {
    Result<InferResponse> response = pending_->wait();
    if (!response && !is_undecoded_video(response.error())) return response;
    owner_.note_outcome(restarts_, response.has_value());
    const Nanos lost = std::chrono::steady_clock::now() - began_;
    if (response || lost >= request_.timeout) return response;
    pending_.reset();
    request_.timeout -= lost;
    Result<InferResponse> again = owner_.route_->run(request_);
    if (again) again->latency += lost;
    return again;
  }

 private:
  VideoForwarder& owner_;
  InferRequest request_;  // with its picture
  const std::uint64_t restarts_;
  std::unique_ptr<Pending> pending_;
  const SteadyTime began_ = std::chrono::steady_clock::now();
};

Result<std::unique_ptr<Executor::Pending>> VideoForwarder::start(const InferRequest& request) {
  if (!request.frame.video) return route_->start(request);
  const camera::FrameVideo& video = *request.frame.video;
  const MutexLock order(order_);
  const std::optional<SteadyTime> before = std::exchange(last_arrival_, request.frame.arrived);
  const bool follows_pause = !before || request.frame.arrived - *before > kPauseMax;
  MutexLock lock(mutex_);
  const std::optional<std::string> piece = failures_ < kFailuresMax ? video.piece(next_, scale_) : std::nullopt;
  const bool sends_video = piece && (!follows_pause || piece->size() <= (*request.inputs)[picture_].data.size());
  if (sends_video) next_ = video.end();
  const std::uint64_t restarts = restarts_;
  lock.unlock();
  if (!sends_video) return route_->start(request);
  std::vector<Tensor> inputs = copies_of(*request.inputs);
  inputs[picture_].data = Buffer::copy_of(std::as_bytes(std::span(*piece)));
  inputs[picture_].spec.shape = {static_cast<std::int64_t>(piece->size())};
  InferRequest forwarded = request;
  forwarded.inputs = share_inputs(std::move(inputs));
  auto pending = route_->start(forwarded);
  if (pending) return std::unique_ptr<Pending>(std::make_unique<Call>(*this, request, restarts, std::move(*pending)));
  lock.lock();
  next_.reset();
  return pending;
}

void VideoForwarder::note_outcome(std::uint64_t restarts, bool is_decoded) {
  const MutexLock lock(mutex_);
  // The requests that were in flight behind a lost one fail too, and need no further key frame.
  if (restarts != restarts_) return;
  if (is_decoded) {
    failures_ = 0;
    return;
  }
  ++restarts_;
  next_.reset();
  if (++failures_ == kFailuresMax) log(LogLevel::kWarning, "a server cannot decode a camera's video, so it gets JPEG files");
}

}  // namespace tideline
