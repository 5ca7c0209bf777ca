#include "runtime/sound/shared_sound.h"

#include <filesystem>
#include <system_error>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/hash.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/environment.h"
#include "core/platform/user_folder.h"
#include "core/platform/wall_time.h"
#include "models/load/image_folder.h"
#include "models/load/inputs.h"
#include "models/signal/wav.h"

namespace tideline {
namespace {

constexpr std::size_t kShownPathBytesMax = 400;

// Passes on the sound of one file, but not its end.
class FileListener final : public camera::SoundListener {
 public:
  explicit FileListener(camera::SoundListener& next) : next_(next) {}
  void take(const camera::SoundBlock& block) override { next_.take(block); }
  void end() override {}

 private:
  camera::SoundListener& next_;
};

}  // namespace

bool is_recording(const std::string& address) {
  const auto expanded = with_environment(address);
  if (!expanded) return false;
  const camera::AddressKind kind = camera::address_kind(*expanded);
  std::error_code ignored;
  return (kind == camera::AddressKind::kFile || kind == camera::AddressKind::kNone) &&
         (std::filesystem::is_regular_file(*expanded, ignored) || is_folder(*expanded));
}

Result<Recordings> list_recordings(const std::string& folder) {
  TIDELINE_TRY(const std::vector<UserEntry> entries, input_tree(folder));
  Recordings found;
  std::vector<std::string> others;
  for (const UserEntry& entry : entries) {
    if (entry.is_folder) continue;
    const std::string path = folder + "/" + entry.name;
    const std::string head = first_bytes(path, kWavHeaderBytes);
    const bool is_sound = camera::address_kind(path) == camera::AddressKind::kFile || is_wav(std::as_bytes(std::span(head)));
    (is_sound ? found.names : others).push_back(entry.name);
  }
  const std::string shown = printable(folder, kShownPathBytesMax);
  if (found.names.empty()) return Error{ErrorCode::kNotFound, fmt::format("the folder {} has no sound or video files", shown)};
  if (!others.empty())
    found.note =
        fmt::format("{} of {} files in {} {} left out, such as {}: only sound and video files are taken", others.size(),
                    others.size() + found.names.size(), shown, others.size() == 1 ? "was" : "were", printable(others[0]));
  return found;
}

std::string SharedSound::listing() const {
  // With its size, this tells recordings apart without reading them whole.
  constexpr std::size_t kComparedBytes = 65'536;
  const auto address = with_environment(settings_.address);
  std::string lines;
  for (const std::string& name : address ? files_ : std::vector<std::string>()) {
    const std::string path = folder_.empty() ? *address : *address + "/" + name;
    std::error_code unknown;
    lines += fmt::format("{} {} {}\n", name, std::filesystem::file_size(path, unknown),
                         sha256(first_bytes(path, kComparedBytes)).hex());
  }
  return lines;
}

Result<std::shared_ptr<SharedSound>> SharedSound::open(camera::CameraSettings settings) {
  if (!settings.hwaccel.empty())
    return Error{ErrorCode::kInvalidArgument, "`hwaccel` decodes video, and the model takes sound: remove it"};
  std::shared_ptr<SharedSound> sound(new SharedSound(std::move(settings)));
  const std::string& address = sound->settings_.address;
  if (!is_recording(address)) {
    TIDELINE_TRY(sound->camera_, camera::Camera::open(sound->settings_, sound.get()));
    return sound;
  }
  TIDELINE_TRY(const std::string path, with_environment(address));
  if (!is_folder(path)) {
    sound->files_ = {std::filesystem::path(path).filename().string()};
    return sound;
  }
  TIDELINE_TRY(Recordings found, list_recordings(path));
  if (!found.note.empty()) log(LogLevel::kWarning, found.note);
  sound->folder_ = address.ends_with('/') ? address : address + '/';
  sound->files_ = std::move(found.names);
  return sound;
}

SharedSound::~SharedSound() {
  closing_.cancel();
  if (player_.joinable()) player_.join();
}

void SharedSound::subscribe(camera::SoundListener& listener) {
  {
    const std::lock_guard lock(listeners_mutex_);
    listeners_.push_back(&listener);
  }
  try {
    const std::lock_guard lock(camera_mutex_);
    if (!files_.empty() && !player_.joinable()) player_ = std::thread([this] { play_files(); });
  } catch (const std::system_error&) {
    {
      const std::lock_guard lock(camera_mutex_);
      played_ = {.has_ended = true, .trouble = "cannot start a thread for the recording"};
    }
    end();
  }
}

void SharedSound::play_files() {
  std::size_t unread = 0;
  for (const std::string& name : files_) {
    camera::CameraState state{.trouble = "out of memory"};
    guarded("reading a recording", [&] { state = play_file(name); });
    if (closing_.cancelled()) return;
    const std::lock_guard lock(camera_mutex_);
    if (folder_.empty()) {
      played_ = std::move(state);
      break;
    }
    played_.frames += state.frames;
    played_.bad += state.bad;
    if (state.frames > 0 && state.trouble.empty()) continue;
    if (state.trouble.empty()) state.trouble = printable(name, kShownPathBytesMax) + ": it has no samples";
    log(LogLevel::kWarning, "damaged or unusable recording " + state.trouble);
    ++played_.bad;
    played_.trouble = fmt::format("{} of {} recordings could not be read; the last: {}", ++unread, files_.size(), state.trouble);
  }
  {
    const std::lock_guard lock(camera_mutex_);
    played_.has_ended = true;
    if (unread > 0) played_.away_since = wall_ms();
  }
  end();
}

camera::CameraState SharedSound::play_file(const std::string& name) {
  {
    const std::lock_guard lock(listeners_mutex_);
    for (camera::SoundListener* listener : listeners_) listener->begin_file(name);
  }
  camera::CameraSettings settings = settings_;
  if (!folder_.empty()) {
    settings.address = folder_ + name;
    settings.logs = false;
  }
  FileListener listener(*this);
  auto opened = camera::Camera::open(std::move(settings), &listener);
  if (!opened) return {.trouble = std::move(opened).error().message};
  const std::shared_ptr<camera::Camera> camera = std::move(*opened);
  const auto show = [this](const std::shared_ptr<camera::Camera>& current) {
    const std::lock_guard lock(camera_mutex_);
    camera_ = current;
  };
  show(camera);
  // Sound has no frames, so this waits for the end.
  while (!closing_.cancelled() && !camera->state().has_ended)
    (void)camera->wait(std::chrono::steady_clock::now() + std::chrono::hours(1), closing_);
  show(nullptr);
  return camera->state();
}

void SharedSound::unsubscribe(camera::SoundListener& listener) {
  const std::lock_guard lock(listeners_mutex_);
  std::erase(listeners_, &listener);
}

camera::CameraState SharedSound::state() const {
  const std::lock_guard lock(camera_mutex_);
  if (!camera_) return played_;
  camera::CameraState state = camera_->state();
  if (folder_.empty()) return state;
  state.frames += played_.frames;
  state.bad += played_.bad;
  if (state.trouble.empty()) state.trouble = played_.trouble;
  return state;
}

void SharedSound::take(const camera::SoundBlock& block) {
  const std::lock_guard lock(listeners_mutex_);
  for (camera::SoundListener* listener : listeners_) listener->take(block);
}

void SharedSound::end() {
  const std::lock_guard lock(listeners_mutex_);
  for (camera::SoundListener* listener : listeners_) listener->end();
}

}  // namespace tideline
