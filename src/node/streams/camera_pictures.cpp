#include "node/streams/camera_pictures.h"

#include <algorithm>
#include <condition_variable>
#include <deque>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/endpoints/camera_limits.h"

namespace tideline::streams {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds kWatchLook{200};
constexpr std::chrono::minutes kUnaskedMax{1};
// Who asks again after the end of a video wants to see it again.
constexpr std::chrono::seconds kEndedUnaskedMax{3};
// Several groups may share a camera, and each may ask once more for what it has just seen.
constexpr std::size_t kMomentsKept = 16;
// So that there is always a picture that is young enough.
constexpr double kPicturesPerAge = 2;

}  // namespace

// One camera that is read.
class CameraPictures::Watch {
 public:
  Watch(std::string name, std::chrono::milliseconds age, std::unique_ptr<camera::FrameReader> source)
      : name_(std::move(name)), age_(age), source_(std::move(source)), thread_([this] { read(); }) {}
  ~Watch() {
    stop_.cancel();
    thread_.join();
  }
  Watch(const Watch&) = delete;
  Watch& operator=(const Watch&) = delete;

  // Whether it has pictures of that age.
  bool serves(std::chrono::milliseconds age) {
    const std::lock_guard lock(mutex_);
    if (!is_over_) asked_ = Clock::now();
    return !is_over_ && (age.count() == 0 || age >= age_);
  }

  Result<std::shared_ptr<const std::string>> picture(const camera::CameraMoment& moment, SteadyTime deadline,
                                                     const CancelToken& cancel) {
    std::unique_lock lock(mutex_);
    const auto known = std::find_if(seen_.begin(), seen_.end(), [&](const Seen& one) { return one.number == moment.number; });
    if (known != seen_.end()) return known->picture;
    if (moment.age_max.count() == 0)
      return Error{ErrorCode::kOverloaded, fmt::format("camera '{}' no longer has the requested frame", name_)};
    const SteadyTime begin = Clock::now();
    const SteadyTime until = begin + (deadline - begin) / 2;
    while (!newest_ && !has_ended_ && !cancel.cancelled() && Clock::now() < until)
      (void)changed_.wait_until(lock, std::min<SteadyTime>(until, Clock::now() + kWatchLook));
    if (has_ended_) return Error{ErrorCode::kUnsupported, fmt::format("the video of camera '{}' has ended", name_)};
    if (newest_ && Clock::now() - arrived_ <= moment.age_max) {
      seen_.push_back({moment.number, newest_});
      if (seen_.size() > kMomentsKept) seen_.pop_front();
      return newest_;
    }
    const std::string why = trouble_.empty() ? "" : ": " + trouble_;
    if (!newest_) return Error{ErrorCode::kOverloaded, fmt::format("camera '{}' has not delivered a frame yet{}", name_, why)};
    return Error{ErrorCode::kOverloaded, fmt::format("the newest frame of camera '{}' is {:.1f} s old{}", name_,
                                                     std::chrono::duration<double>(Clock::now() - arrived_).count(), why)};
  }

 private:
  struct Seen {
    std::uint64_t number = 0;
    std::shared_ptr<const std::string> picture;
  };

  void read() {
    while (!stop_.cancelled()) {
      try {
        auto frame = source_->wait(deadline_in(kWatchLook), stop_);
        camera::CameraState state = source_->state();
        const bool is_done = state.has_ended && !frame;
        std::shared_ptr<const std::string> picture;
        if (frame) picture = std::make_shared<const std::string>(std::move(frame->bytes));
        {
          const std::lock_guard lock(mutex_);
          if (picture) {
            newest_ = std::move(picture);
            arrived_ = Clock::now();
          }
          has_ended_ = is_done;
          trouble_ = std::move(state.trouble);
          is_over_ = Clock::now() - asked_ > (is_done ? SteadyTime::duration(kEndedUnaskedMax) : kUnaskedMax);
          changed_.notify_all();
          if (is_over_) break;
        }
        if (is_done) (void)stop_.wait_for(kWatchLook);
      } catch (const std::exception&) {
        report_exception("watching a camera");
        (void)stop_.wait_for(kWatchLook);
      }
    }
    source_.reset();
  }

  const std::string name_;
  const std::chrono::milliseconds age_;
  std::unique_ptr<camera::FrameReader> source_;  // of the thread
  CancelToken stop_;
  std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable changed_;
  std::shared_ptr<const std::string> newest_;
  SteadyTime arrived_{};
  std::deque<Seen> seen_;
  SteadyTime asked_ = Clock::now();
  std::string trouble_;
  bool has_ended_ = false;
  bool is_over_ = false;  // nobody reads it any more

  std::thread thread_;
};

CameraPictures::CameraPictures(NamedCameras cameras, OpenCamera open) : cameras_(std::move(cameras)), open_(std::move(open)) {}
CameraPictures::~CameraPictures() = default;

Result<std::shared_ptr<CameraPictures::Watch>> CameraPictures::watch(const camera::CameraMoment& moment) {
  TIDELINE_TRY(const NodeSource named, find_source(cameras_, moment.camera, Content::kImages));
  const std::lock_guard lock(mutex_);
  std::shared_ptr<Watch>& watch = watches_[moment.camera];
  if (watch && watch->serves(moment.age_max)) return watch;
  // A camera may take one caller at a time.
  watch.reset();
  const auto age = moment.age_max.count() > 0 ? moment.age_max : std::chrono::milliseconds(limits::kPictureAgeMax);
  TIDELINE_TRY(auto source, open_(named.settings(1e3 * kPicturesPerAge / static_cast<double>(age.count()))));
  try {
    watch = std::make_shared<Watch>(moment.camera, age, std::move(source));
  } catch (const std::system_error&) {
    return Error{ErrorCode::kOverloaded, "the node cannot start a thread for a camera"};
  }
  return watch;
}

Result<std::shared_ptr<const std::string>> CameraPictures::picture(const camera::CameraMoment& moment, SteadyTime deadline,
                                                                   const CancelToken& cancel) {
  TIDELINE_TRY(const std::shared_ptr<Watch> watched, watch(moment));
  return watched->picture(moment, deadline, cancel);
}

}  // namespace tideline::streams
