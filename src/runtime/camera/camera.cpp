#include "runtime/camera/camera.h"

#include <algorithm>
#include <cerrno>
#include <condition_variable>
#include <filesystem>
#include <mutex>
#include <system_error>
#include <thread>

#include <fmt/format.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/base/address_parts.h"
#include "core/base/backoff.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/endpoints/camera_limits.h"
#include "core/platform/environment.h"
#include "core/platform/process.h"
#include "runtime/camera/camera_link.h"
#include "runtime/camera/program.h"
#include "runtime/camera/video_group.h"

namespace tideline::camera {
namespace {

// The program says something every few seconds. Longer than a resolver looks for a name.
constexpr std::chrono::seconds kProgramSilenceMax{60};
constexpr int kHealthCheckMs = 1000;

// `settings` has the expanded address, `shown` is of the written one.
Status check(const CameraSettings& settings, const std::string& shown) {
  const auto wrong = [&](std::string_view what) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("[camera] '{}': {}", shown, what)};
  };
  if (settings.address.size() > limits::kCameraAddressBytesMax)
    return wrong(fmt::format("an address has at most {} bytes", limits::kCameraAddressBytesMax));
  // In an address they would become lines of a request.
  const auto is_control = [](char each) { return static_cast<unsigned char>(each) < 0x20 || each == 0x7f; };
  if (std::any_of(settings.address.begin(), settings.address.end(), is_control)) return wrong("expected one line");
  if (!(settings.rate_hz >= 0 && settings.rate_hz <= limits::kCameraRateMax))
    return wrong(fmt::format("expected a rate of at most {} frames a second", limits::kCameraRateMax));
  if (settings.timeout < limits::kSourceTimeoutMin || settings.timeout > limits::kSourceTimeoutMax)
    return wrong(
        fmt::format("expected a timeout from {}ms to {}h", limits::kSourceTimeoutMin.count(), limits::kSourceTimeoutMax.count()));
  const AddressKind kind = address_kind(settings.address);
  if (kind != AddressKind::kNone && kind != AddressKind::kFile) return {};
  if (settings.address.find("://") != std::string::npos || settings.address.empty())
    return wrong("expected rtsp://HOST/PATH, http://HOST/PATH, /dev/videoN or a video file");
  std::error_code missing;
  if (std::filesystem::is_regular_file(settings.address, missing)) return {};
  return Error{ErrorCode::kNotFound,
               fmt::format("[camera] there is no video file '{}'{}", shown,
                           looks_like_url(settings.address) ? "; a camera address begins with rtsp:// or http://" : "")};
}

}  // namespace

Nanos frame_gap_max(const CameraSettings& settings) {
  // Cameras with adaptive codecs send a key frame only about once a minute.
  constexpr std::chrono::seconds kKeyFrameGapMax{60};
  return frame_gap_max(settings.timeout, settings.rate_hz) + (settings.key_frames ? kKeyFrameGapMax : std::chrono::seconds(0));
}

// One thread reads what the program says; callers take the newest.
class Camera::Reader {
 public:
  static Result<std::unique_ptr<Reader>> start(CameraSettings settings) {
    std::string shown = without_credentials(settings.address);
    TIDELINE_TRY(settings.address, with_environment(settings.address));
    TIDELINE_CHECK_OK(check(settings, shown));
    TIDELINE_TRY(std::string program, camera_program());
    Descriptor stop(::eventfd(0, EFD_CLOEXEC));
    if (!stop) return Error{ErrorCode::kOverloaded, "[camera] cannot open a file descriptor for the camera"};
    std::unique_ptr<Reader> reader(new Reader(std::move(settings), std::move(shown), std::move(program), std::move(stop)));
    try {
      reader->thread_ = std::thread([raw = reader.get()] { raw->run(); });
    } catch (const std::system_error&) {
      return Error{ErrorCode::kOverloaded, "[camera] cannot start a thread for the camera"};
    }
    return reader;
  }

  ~Reader() {
    ::eventfd_write(stop_.get(), 1);
    if (thread_.joinable()) thread_.join();
  }
  Reader(const Reader&) = delete;
  Reader& operator=(const Reader&) = delete;

  std::optional<Frame> take() {
    const std::lock_guard lock(mutex_);
    return take_newest();
  }

  std::optional<Frame> wait(SteadyTime deadline, const CancelToken& cancel) {
    std::unique_lock lock(mutex_);
    changed_.wait_until(lock, cancel.source().get_token(), deadline,
                        [&] { return newest_ || video_.has_picture() || state_.has_ended; });
    return take_newest();
  }

  CameraState state() const {
    const std::lock_guard lock(mutex_);
    CameraState state = state_;
    // A file that has ended is not late.
    const auto outage = health_.outage(state.has_ended ? SteadyTime{} : std::chrono::steady_clock::now());
    state.is_up = state.frames > 0 && !state.has_ended && !outage;
    if (!outage) return state;
    state.trouble = fmt::format("{}: {}", shown_, outage->why);
    state.away_since = outage->since_ms;
    return state;
  }

  void begin_anew() {
    const std::lock_guard lock(mutex_);
    video_.begin_anew();
  }

 private:
  Reader(CameraSettings settings, std::string shown, std::string program, Descriptor stop)
      : settings_(std::move(settings)),
        shown_(std::move(shown)),
        program_(std::move(program)),
        stop_(std::move(stop)),
        health_(frame_gap_max(settings_), "the camera sends nothing", std::chrono::steady_clock::now()) {}

  // With the mutex. A camera sends one or the other.
  std::optional<Frame> take_newest() {
    std::optional<Frame> frame = newest_ ? std::exchange(newest_, std::nullopt) : video_.take();
    if (frame) frame->arrived = arrived_;
    return frame;
  }

  void run() {
    Backoff backoff(limits::kReconnectDelayMin, limits::kReconnectDelayMax);
    while (!has_stopped_ && !has_ended()) {
      guarded("reading a camera", [&] {
        const std::uint64_t before = state().frames;
        read();
        log_change();
        if (state().frames > before) backoff.reset();
      });
      if (!has_stopped_ && !has_ended()) (void)is_readable(-1, static_cast<int>(backoff.next().count()));
    }
  }

  bool has_ended() const {
    const std::lock_guard lock(mutex_);
    return state_.has_ended;
  }

  void log_change() {
    if (!settings_.logs) return;
    const std::string trouble = state().trouble;
    if (std::exchange(was_away_, !trouble.empty()) == !trouble.empty()) return;
    if (was_away_)
      log(LogLevel::kWarning, fmt::format("[camera] no frames from {}", trouble));
    else
      log(LogLevel::kInfo, fmt::format("[camera] {} delivers frames again", shown_));
  }

  // One life of the program.
  void read() {
    auto child = Process::start({.words = {program_}, .pipe_output = true, .input = settings_text(settings_)});
    if (!child) return fail(child.error().message);
    MessageReader reader;
    for (SteadyTime heard = std::chrono::steady_clock::now(); !has_stopped_; log_change()) {
      if (!is_readable(child->output(), kHealthCheckMs)) {
        if (std::chrono::steady_clock::now() - heard > kProgramSilenceMax) return fail("the camera process hangs");
        continue;
      }
      heard = std::chrono::steady_clock::now();
      const std::span<char> room = reader.room();
      const ssize_t got = ::read(child->output(), room.data(), room.size());
      if (got < 0 && errno == EINTR) continue;
      if (got <= 0) {
        const ProcessEnd end = child->end(std::chrono::seconds(1));
        if (end.exit_code == kNoLibraries)
          fail(kNeedsLibraries);
        else if (!has_ended())
          fail(fmt::format("the camera process ended with {}", to_string(end)));
        return;
      }
      auto message = reader.filled(static_cast<std::size_t>(got));
      if (!message) return fail(message.error().message);
      if (*message) take_in(std::move(**message));
    }
  }

  void take_in(Message message) {
    const std::lock_guard lock(mutex_);
    switch (message.kind) {
      case Message::Kind::kBetween: (void)video_.add(std::move(message.bytes), false, message.number); return;
      case Message::Kind::kFrame:
      case Message::Kind::kVideo:
        if (message.kind == Message::Kind::kFrame)
          newest_ = {std::move(message.bytes), message.number};
        else if (!video_.add(std::move(message.bytes), true, message.number))
          return;
        ++state_.frames;
        arrived_ = std::chrono::steady_clock::now();
        state_.is_refused = false;
        health_.delivered(std::chrono::steady_clock::now());
        break;
      case Message::Kind::kDamage:
        state_.bad += static_cast<std::uint64_t>(message.number);
        health_.rejected(terminal_safe(message.bytes));
        break;
      case Message::Kind::kTrouble:
        state_.is_refused = message.number == 0;
        health_.failed(terminal_safe(message.bytes));
        break;
      case Message::Kind::kWaiting: return;
      case Message::Kind::kEnd: state_.has_ended = true; break;
    }
    changed_.notify_all();
  }

  void fail(std::string_view why) {
    const std::lock_guard lock(mutex_);
    state_.is_refused = true;
    health_.failed(std::string(why));
  }

  // Waits for something to read, at most so long; false also when the camera is to end.
  bool is_readable(int descriptor, int timeout_ms) {
    std::array<pollfd, 2> watched{pollfd{stop_.get(), POLLIN, 0}, pollfd{descriptor, POLLIN, 0}};
    int ready = 0;
    do ready = ::poll(watched.data(), watched.size(), timeout_ms);
    while (ready < 0 && errno == EINTR);
    has_stopped_ = watched[0].revents != 0;
    return ready > 0 && !has_stopped_;
  }

  const CameraSettings settings_;  // with the expanded address, for the program alone
  const std::string shown_;
  const std::string program_;
  const Descriptor stop_;
  bool has_stopped_ = false;  // of the thread alone, as the next
  bool was_away_ = false;
  mutable std::mutex mutex_;
  std::condition_variable_any changed_;
  // Guarded by mutex_:
  std::optional<Frame> newest_;
  VideoGroup video_;
  SteadyTime arrived_;  // of the newest frame
  CameraState state_;   // but for what health_ knows
  SourceHealth health_;
  std::thread thread_;
};

Camera::Camera(std::unique_ptr<Reader> reader) : reader_(std::move(reader)) {}
Camera::~Camera() = default;

Result<std::unique_ptr<Camera>> Camera::open(CameraSettings settings) {
  TIDELINE_TRY(auto reader, Reader::start(std::move(settings)));
  return std::unique_ptr<Camera>(new Camera(std::move(reader)));
}
std::optional<Frame> Camera::take() { return reader_->take(); }
std::optional<Frame> Camera::wait(SteadyTime deadline, const CancelToken& cancel) { return reader_->wait(deadline, cancel); }
CameraState Camera::state() const { return reader_->state(); }
void Camera::begin_anew() { reader_->begin_anew(); }

}  // namespace tideline::camera
