#include "runtime/camera/camera.h"

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <condition_variable>
#include <csignal>
#include <ctime>
#include <filesystem>
#include <limits>
#include <map>
#include <mutex>
#include <system_error>
#include <thread>

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/base/address_parts.h"
#include "core/base/backoff.h"
#include "core/base/check.h"
#include "core/base/error_reason.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/endpoints/camera_limits.h"
#include "core/endpoints/hwaccel.h"
#include "core/platform/child_environment.h"
#include "core/platform/environment.h"
#include "core/platform/open_files.h"
#include "core/platform/process.h"
#include "runtime/camera/camera_link.h"
#include "runtime/camera/frame_format.h"
#include "runtime/camera/frame_scale.h"
#include "runtime/camera/frame_video.h"
#include "runtime/camera/known_keys.h"
#include "runtime/camera/login_retry.h"
#include "runtime/camera/program.h"
#include "runtime/camera/video_group.h"

namespace tideline::camera {
namespace {

// The program says something every few seconds. Longer than a resolver looks for a name.
constexpr std::chrono::seconds kProgramSilenceMax{60};
constexpr int kHealthCheckMs = 1000;
// Longer than the usual distance of key frames, and than the burst with which a stream starts.
constexpr std::chrono::seconds kLoadTimeMin{3};
// A scaled frame of the usual size passes without a context switch. More would use up the user's quota of pipe memory.
constexpr int kFramePipeBytes = 256 * 1024;
// A scene changes slowly.
constexpr std::chrono::seconds kWeighPeriod{10};
// After so many pictures in a row without their packets, the stream counts as one that cannot be forwarded.
constexpr std::uint64_t kPicturesWithoutVideoMax = 32;

// Of all threads of a child; 0 if it has gone.
Nanos processor_time_of(pid_t child) {
  clockid_t clock{};
  timespec time{};
  if (::clock_getcpuclockid(child, &clock) != 0 || ::clock_gettime(clock, &time) != 0) return Nanos(0);
  return std::chrono::seconds(time.tv_sec) + Nanos(time.tv_nsec);
}

// For the calling thread: a write to a child that has died then fails, whatever the program does with the signal.
void block_sigpipe() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGPIPE);
  ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
}

// `settings` has the expanded address, `shown` is of the written one.
Status check(const CameraSettings& settings, const std::string& shown) {
  const auto wrong = [&](std::string_view what) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("'{}': {}", shown, what)};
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
  if (const auto hwaccel = parse_hwaccel(settings.hwaccel); !hwaccel && !settings.hwaccel.empty())
    return wrong(hwaccel.error().message);
  const AddressKind kind = address_kind(settings.address);
  if (!settings.sound && is_sound_only(settings.address))
    return wrong("this is a source of sound, which needs a model with a sound input (docs/guides/sound.md)");
  if (settings.sound && kind == AddressKind::kDevice)
    return wrong("a video device has no sound: name its microphone as alsa:DEVICE; `arecord -L` lists them");
  if (kind != AddressKind::kNone && kind != AddressKind::kFile) return {};
  if (settings.address.find("://") != std::string::npos || settings.address.empty())
    return wrong("expected rtsp://HOST/PATH, http://HOST/PATH, /dev/videoN or a video file");
  std::error_code missing;
  if (std::filesystem::is_regular_file(settings.address, missing)) return {};
  return Error{ErrorCode::kNotFound,
               fmt::format("there is no {}file '{}'{}", settings.sound ? "" : "video ", shown,
                           looks_like_url(settings.address) ? "; a camera address begins with rtsp:// or http://" : "")};
}

}  // namespace

Nanos frame_gap_max(const CameraSettings& settings) {
  // Cameras with adaptive codecs send a key frame only about once a minute.
  constexpr std::chrono::seconds kKeyFrameGapMax{60};
  return frame_gap_max(settings.timeout, settings.rate_hz) + (settings.key_frames ? kKeyFrameGapMax : std::chrono::seconds(0));
}

bool is_video_file(std::string_view address) {
  const auto path = with_environment(std::string(address));
  std::error_code missing;
  return path && address_kind(*path) != AddressKind::kDevice && std::filesystem::is_regular_file(*path, missing);
}

CameraSettings with_every_frame(CameraSettings settings) {
  if (!is_video_file(settings.address)) return settings;
  settings.real_time = false;
  settings.rate_hz = 0;
  return settings;
}

// One thread reads what the program says; callers take the newest.
class Camera::Reader {
 public:
  static Result<std::unique_ptr<Reader>> start(CameraSettings settings, SoundListener* listener) {
    std::string shown = without_credentials(settings.address);
    TIDELINE_TRY(settings.address, with_environment(settings.address));
    TIDELINE_CHECK_OK(check(settings, shown));
    TIDELINE_TRY(std::string program, camera_program());
    Descriptor wake(::eventfd(0, EFD_CLOEXEC));
    if (!wake || is_reserved_descriptor(wake.get()))
      return Error{ErrorCode::kOverloaded, "cannot open a file descriptor for the camera: " + open_file_limit_text(),
                   ErrorReason::kOpenFileLimit};
    std::unique_ptr<Reader> reader(new Reader(std::move(settings), std::move(shown), std::move(program), std::move(wake)));
    reader->listener_ = listener;
    try {
      reader->thread_ = std::thread([raw = reader.get()] { raw->run(); });
    } catch (const std::system_error&) {
      return Error{ErrorCode::kOverloaded, "cannot start a thread for the camera"};
    }
    return reader;
  }

  ~Reader() { stop(); }
  void stop() {
    is_ending_ = true;
    ::eventfd_write(wake_.get(), 1);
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
    // Neither is one that waits for its listener.
    const auto outage = health_.outage(state.has_ended || !settings_.real_time ? SteadyTime{} : std::chrono::steady_clock::now());
    state.is_up = state.frames > 0 && !state.has_ended && !outage;
    if (!outage) return state;
    state.trouble = fmt::format("{}: {}", shown_, outage->why);
    state.away_since = outage->since_ms;
    return state;
  }

  bool is_lossless() const { return !settings_.real_time; }

  void begin_anew() {
    const std::lock_guard lock(mutex_);
    video_.begin_anew();
  }

  void want(const FrameDemand& demand) {
    const std::lock_guard lock(mutex_);
    if (std::exchange(demand_, demand) != demand) ::eventfd_write(wake_.get(), 1);
  }

  void retry_login() {
    const std::lock_guard lock(mutex_);
    login_.request();
  }

  void observe(std::function<void()> observer) {
    observer_ = std::move(observer);
    has_observer_ = true;
    ::eventfd_write(wake_.get(), 1);
  }

 private:
  Reader(CameraSettings settings, std::string shown, std::string program, Descriptor wake)
      : settings_(std::move(settings)),
        shown_(std::move(shown)),
        program_(std::move(program)),
        wake_(std::move(wake)),
        demand_(settings_.demand),
        health_(frame_gap_max(settings_), "the camera sends nothing", std::chrono::steady_clock::now()) {}

  // With the mutex. A camera sends one or the other.
  std::optional<Frame> take_newest() {
    std::optional<Frame> frame = newest_ ? std::exchange(newest_, std::nullopt) : video_.take();
    if (!frame) return frame;
    // A frame that was read ahead has not waited for anybody.
    frame->arrived = is_lossless() ? std::chrono::steady_clock::now() : arrived_;
    if (is_lossless()) ::eventfd_write(wake_.get(), 1);
    return frame;
  }

  // The pipe then fills, which stops the program.
  bool must_wait_for_taker() const {
    const std::lock_guard lock(mutex_);
    return is_lossless() && (newest_ || video_.has_picture());
  }

  void run() {
    block_sigpipe();
    Backoff backoff(limits::kReconnectDelayMin, limits::kReconnectDelayMax);
    while (!has_stopped_ && !has_ended()) {
      guarded("reading a camera", [&] {
        const std::uint64_t before = state().frames;
        read();
        report_change();
        if (state().frames > before) backoff.reset();
      });
      const SteadyTime again = std::chrono::steady_clock::now() + backoff.next();
      for (SteadyTime now; !has_stopped_ && !has_ended() && (now = std::chrono::steady_clock::now()) < again;)
        (void)is_readable(-1, static_cast<int>(std::chrono::ceil<std::chrono::milliseconds>(again - now).count()));
      while (!has_stopped_ && !may_log_in()) {
        guarded("reading a camera", [&] { report_change(); });
        (void)is_readable(-1, kHealthCheckMs);
      }
    }
    // A short file may end before it is observed.
    while (!has_stopped_ && !has_observer_) (void)is_readable(-1, -1);
    if (!has_stopped_) guarded("reading a camera", [&] { report_change(); });
  }

  bool may_log_in() const {
    const std::lock_guard lock(mutex_);
    return login_.is_due(std::chrono::steady_clock::now());
  }

  bool has_ended() const {
    const std::lock_guard lock(mutex_);
    return state_.has_ended;
  }

  void report_change() {
    if (has_observer_) guarded("taking a camera's frame", observer_);
    if (!settings_.logs) return;
    const std::string trouble = state().trouble;
    if (std::exchange(was_away_, !trouble.empty()) == !trouble.empty()) return;
    if (was_away_)
      log(LogLevel::kWarning, fmt::format("no {} from {}", settings_.sound ? "sound" : "frames", trouble));
    else
      log(LogLevel::kInfo, fmt::format("{} delivers {} again", shown_, settings_.sound ? "sound" : "frames"));
  }

  // One life of the program.
  void read() {
    const auto key = key_file_ ? key_file_->read() : std::optional<Sha256>();
    if (!key) return fail(key.error().message);
    auto child = Process::start(
        {.words = {program_}, .pipe_output = true, .input = {}, .pipe_input = true, .environment = helper_environment()});
    if (!child) return fail(child.error().message);
    ::fcntl(child->input(), F_SETFL, O_NONBLOCK);
    ::fcntl(child->output(), F_SETPIPE_SZ, kFramePipeBytes);
    life_ = {.child = child->id(),
             .unsent = settings_text(settings_) + '\n' + key_rule_text({key_file_.has_value(), *key}) + '\n'};
    MessageReader reader;
    for (SteadyTime heard = std::chrono::steady_clock::now(); !has_stopped_; report_change()) {
      send_demand(child->input());
      if (must_wait_for_taker()) {
        (void)is_readable(-1, kHealthCheckMs);
        heard = std::chrono::steady_clock::now();
        continue;
      }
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
        // Starting again would repeat what was already delivered.
        if (!settings_.real_time && !has_ended()) {
          take_in({.kind = Message::Kind::kEnd});
          if (listener_ != nullptr) listener_->end();
        }
        return;
      }
      auto message = reader.filled(static_cast<std::size_t>(got));
      if (!message) return fail(message.error().message);
      if (!*message) continue;
      const Message::Kind kind = (*message)->kind;
      if (kind == Message::Kind::kTrouble && (*message)->number == Message::kLogin) return fail_login((*message)->bytes);
      if (kind == Message::Kind::kKey || kind == Message::Kind::kOtherKey) {
        const auto seen = parse_sha256((*message)->bytes);
        if (!seen || !key_file_) return fail("the camera process sent an invalid message");
        if (kind == Message::Kind::kOtherKey) return fail_key(*seen);
        key_file_->trust(*seen);
        continue;
      }
      if (kind != Message::Kind::kSound)
        take_in(std::move(**message));
      else if (const Status taken = take_sound(**message); !taken)
        return fail(taken.error().message);
      if (kind == Message::Kind::kEnd && listener_ != nullptr) listener_->end();
    }
  }

  // What the pipe does not take now is written by a later call.
  void send_demand(int descriptor) {
    {
      const std::lock_guard lock(mutex_);
      if (life_.demand != demand_ && (life_.unsent.empty() || !life_.demand)) {
        life_.demand = demand_;
        life_.unsent += demand_text(demand_) + '\n';
      }
    }
    if (life_.unsent.empty()) return;
    if (const ssize_t written = ::write(descriptor, life_.unsent.data(), life_.unsent.size()); written > 0)
      life_.unsent.erase(0, static_cast<std::size_t>(written));
  }

  // With the mutex. Notes the size of a frame that has just arrived, and what the frames have cost.
  void measure(std::string_view frame) {
    state_.load.format = with_frame(state_.load.format, frame, largest_of(life_.scaled));
    const SteadyTime now = std::chrono::steady_clock::now();
    const Nanos used = processor_time_of(life_.child);
    if (!life_.first_frame) life_.first_frame = {now, used};
    const auto [began, used_before] = *life_.first_frame;
    if (now - began < kLoadTimeMin) return;
    // A load that no machine of this size can have shows a step of a clock. Planning with it would stop the task for good.
    const double cores = Millis(used - used_before) / Millis(now - began);
    if (cores < 0 || cores > static_cast<double>(std::max(::sysconf(_SC_NPROCESSORS_CONF), 1L)))
      life_.first_frame = {now, used};
    else if (cores > 0)
      state_.load.cores = cores;
  }

  // With the mutex. Of the picture that has just arrived.
  std::shared_ptr<const FrameVideo> take_video() {
    if (!settings_.keeps_video) return nullptr;
    const std::optional<std::uint64_t> shown = std::exchange(life_.shown, std::nullopt);
    std::shared_ptr<const FrameVideo> video = shown ? life_.history.video_of(*shown) : nullptr;
    life_.without_video = video ? 0 : life_.without_video + 1;
    if (life_.without_video > kPicturesWithoutVideoMax) state_.load.video = VideoRate{};
    if (video) state_.load.video = life_.history.rate();
    return video;
  }

  // Plans need the size of the JPEGs also while frames stay on this machine, so one is encoded now and then.
  void weigh_scaled_frames(std::string_view head) {
    if (const SteadyTime now = std::chrono::steady_clock::now(); now - life_.weighed > kWeighPeriod) {
      life_.jpeg_bytes.clear();
      life_.weighed = now;
    }
    for (ScaledFrame& scaled : life_.scaled) {
      // The size of a PNG without compression stands for its width and height.
      const auto [known, is_new] = life_.jpeg_bytes.try_emplace(scaled.png->size());
      if (is_new)
        if (const auto jpeg = jpeg_of_scaled(*scaled.png, head)) known->second = jpeg->size();
      scaled.jpeg_bytes = known->second;
    }
  }

  Status take_sound(const Message& message) {
    if (listener_ == nullptr) return Error{ErrorCode::kCorrupt, "the camera process sent sound instead of pictures"};
    TIDELINE_TRY(SoundBlock block, parse_sound(message.bytes, message.number));
    const SteadyTime now = std::chrono::steady_clock::now();
    // The length of an outage is known only here, since it may span several lives of the program.
    if (block.follows_gap && block.lost_ms == 0 && last_sound_ && address_kind(settings_.address) != AddressKind::kFile)
      block.lost_ms = static_cast<std::uint32_t>(std::clamp<double>(Millis(now - *last_sound_).count() - block.duration_ms(), 0,
                                                                    std::numeric_limits<std::uint32_t>::max()));
    last_sound_ = now;
    {
      const std::lock_guard lock(mutex_);
      ++state_.frames;
      state_.is_refused = false;
      login_.accepted();
      health_.delivered(now);
    }
    listener_->take(block);
    return {};
  }

  void take_in(Message message) {
    if (message.kind == Message::Kind::kFrame || message.kind == Message::Kind::kHead) weigh_scaled_frames(message.bytes);
    if (message.kind == Message::Kind::kNote)
      log(LogLevel::kWarning, fmt::format("{}: {}", shown_, terminal_safe(message.bytes)));
    const std::lock_guard lock(mutex_);
    switch (message.kind) {
      case Message::Kind::kBetween:
        if (settings_.keeps_video)
          life_.history.add(std::move(message.bytes), std::chrono::steady_clock::now());
        else
          (void)video_.add(std::move(message.bytes), false, message.number);
        return;
      case Message::Kind::kShown: life_.shown = static_cast<std::uint64_t>(message.number); return;
      case Message::Kind::kFrame:
      case Message::Kind::kHead:
      case Message::Kind::kVideo:
        measure(message.bytes);
        if (message.kind != Message::Kind::kVideo)
          newest_ = {.bytes = std::move(message.bytes),
                     .taken_ms = message.number,
                     .scaled = std::exchange(life_.scaled, {}),
                     .is_whole = message.kind == Message::Kind::kFrame,
                     .video = take_video()};
        else if (!video_.add(std::move(message.bytes), true, message.number))
          return;
        ++state_.frames;
        arrived_ = std::chrono::steady_clock::now();
        state_.is_refused = false;
        login_.accepted();
        health_.delivered(std::chrono::steady_clock::now());
        break;
      case Message::Kind::kDamage:
        state_.bad += static_cast<std::uint64_t>(message.number);
        health_.rejected(terminal_safe(message.bytes));
        break;
      case Message::Kind::kTrouble:
        state_.is_refused = message.number != Message::kTimeout;
        health_.failed(terminal_safe(message.bytes));
        break;
      case Message::Kind::kScaled:
        if (life_.scaled.size() < kScalesMax) life_.scaled.push_back(scaled_frame_in(std::move(message.bytes)));
        return;
      case Message::Kind::kSkipped: state_.skipped += static_cast<std::uint64_t>(message.number); return;
      case Message::Kind::kNote:
      case Message::Kind::kSound:
      case Message::Kind::kCoded:
      case Message::Kind::kKey:
      case Message::Kind::kOtherKey:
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

  // Logged here, because an outage is logged only once, and often begins while the camera restarts.
  void fail_key(const Sha256& offered) {
    const std::string why = key_file_->refuse(offered);
    if (std::exchange(refused_key_, offered) != offered) log(LogLevel::kWarning, fmt::format("{}: {}", shown_, why));
    fail(why);
  }

  void fail_login(std::string_view why) {
    const std::lock_guard lock(mutex_);
    login_.refused(std::chrono::steady_clock::now());
    state_.is_refused = true;
    const std::string advice = fmt::format("; to avoid a lock-out, it is tried every {} minutes", LoginRetry::kLongDelay.count());
    health_.failed(terminal_safe(why) + (login_.is_rare() ? advice : ""));
  }

  // Waits for something to read, at most so long; false also when the camera is to end, or has a new demand.
  bool is_readable(int descriptor, int timeout_ms) {
    std::array<pollfd, 2> watched{pollfd{wake_.get(), POLLIN, 0}, pollfd{descriptor, POLLIN, 0}};
    int ready = 0;
    do ready = ::poll(watched.data(), watched.size(), timeout_ms);
    while (ready < 0 && errno == EINTR);
    if (eventfd_t count = 0; watched[0].revents != 0) ::eventfd_read(wake_.get(), &count);
    has_stopped_ = is_ending_;
    return ready > 0 && watched[0].revents == 0 && !has_stopped_;
  }

  // Of one run of the program.
  struct Life {
    pid_t child = 0;
    std::string unsent = {};                       // of its input
    std::optional<FrameDemand> demand = {};        // the last one in its input
    std::vector<ScaledFrame> scaled = {};          // of the frame that comes next
    std::map<std::size_t, Bytes> jpeg_bytes = {};  // of scaled frames, by the size of their PNG
    SteadyTime weighed = {};
    std::optional<std::pair<SteadyTime, Nanos>> first_frame = {};  // its arrival, and the processor time until then
    VideoHistory history = {};
    std::optional<std::uint64_t> shown = {};  // of the frame that comes next
    std::uint64_t without_video = 0;          // pictures in a row
  };

  const CameraSettings settings_;  // with the expanded address, for the program alone
  const std::string shown_;
  const std::string program_;
  const Descriptor wake_;
  std::atomic<bool> is_ending_ = false;
  std::function<void()> observer_;  // constant once has_observer_ is set
  std::atomic<bool> has_observer_ = false;
  SoundListener* listener_ = nullptr;
  bool has_stopped_ = false;  // of the thread alone, as the next five
  std::optional<KeyFile> key_file_ = KeyFile::of(settings_.address);
  std::optional<Sha256> refused_key_;
  std::optional<SteadyTime> last_sound_;
  Life life_;
  bool was_away_ = false;
  mutable std::mutex mutex_;
  std::condition_variable_any changed_;
  // Guarded by mutex_:
  FrameDemand demand_;
  std::optional<Frame> newest_;
  VideoGroup video_;
  SteadyTime arrived_;  // of the newest frame
  CameraState state_;   // but for what health_ knows
  SourceHealth health_;
  LoginRetry login_;
  std::thread thread_;
};

Camera::Camera(std::unique_ptr<Reader> reader) : reader_(std::move(reader)) {}
// An observer may call this object until the thread has ended.
Camera::~Camera() { reader_->stop(); }

Result<std::unique_ptr<Camera>> Camera::open(CameraSettings settings, SoundListener* listener) {
  TIDELINE_CHECK(settings.sound == (listener != nullptr));
  TIDELINE_TRY(auto reader, Reader::start(std::move(settings), listener));
  return std::unique_ptr<Camera>(new Camera(std::move(reader)));
}
std::optional<Frame> Camera::take() { return reader_->take(); }
std::optional<Frame> Camera::wait(SteadyTime deadline, const CancelToken& cancel) { return reader_->wait(deadline, cancel); }
CameraState Camera::state() const { return reader_->state(); }
bool Camera::is_lossless() const { return reader_->is_lossless(); }
void Camera::observe(std::function<void()> observer) { reader_->observe(std::move(observer)); }
void Camera::retry_login() { reader_->retry_login(); }
void Camera::begin_anew() { reader_->begin_anew(); }
void Camera::want(const FrameDemand& demand) { reader_->want(demand); }

}  // namespace tideline::camera
