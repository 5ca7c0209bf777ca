#include "runtime/camera/video_sample.h"

#include <cerrno>
#include <filesystem>
#include <fstream>

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include "core/base/error_reason.h"
#include "core/base/text.h"
#include "core/platform/child_environment.h"
#include "core/platform/process.h"
#include "runtime/camera/camera_link.h"
#include "runtime/camera/program.h"

namespace tideline::camera {
namespace {

constexpr int kCancelCheckMs = 100;
// The program reports every few seconds, also while it decodes frames that it skips.
constexpr std::chrono::seconds kSamplerSilenceMax{60};

// Keeps every n-th frame, and doubles n when there are too many: not every file states its duration.
class FrameFiles {
 public:
  FrameFiles(std::string folder, std::size_t most) : folder_(std::move(folder)), most_(most) {}

  Status add(std::string_view jpeg) {
    const std::size_t number = seen_++;
    if (number % stride_ != 0) return {};
    std::ofstream file(path_of(number), std::ios::binary);
    file << jpeg;
    file.close();
    if (!file) return Error{ErrorCode::kOverloaded, fmt::format("cannot write a frame to {}", printable(folder_, 400))};
    kept_.push_back(number);
    if (kept_.size() > 2 * most_) {
      stride_ *= 2;
      keep_only([this](std::size_t position) { return kept_[position] % stride_ == 0; });
    }
    return {};
  }
  std::size_t size() const { return kept_.size(); }
  void trim() {
    const std::size_t count = kept_.size();
    if (count > most_) keep_only([&](std::size_t position) { return position * most_ % count < most_; });
  }

 private:
  std::string path_of(std::size_t number) const { return fmt::format("{}/{:012}.jpg", folder_, number); }
  template <class Predicate>
  void keep_only(const Predicate& stays) {
    std::vector<std::size_t> kept;
    for (std::size_t position = 0; position < kept_.size(); ++position) {
      std::error_code ignored;
      if (stays(position))
        kept.push_back(kept_[position]);
      else
        std::filesystem::remove(path_of(kept_[position]), ignored);
    }
    kept_ = std::move(kept);
  }

  const std::string folder_;
  const std::size_t most_;
  std::size_t seen_ = 0, stride_ = 1;
  std::vector<std::size_t> kept_;
};

// Nothing when the program has closed its output.
Result<std::optional<Message>> next_message(Process& child, MessageReader& reader, const Control& control) {
  for (SteadyTime heard = std::chrono::steady_clock::now();;) {
    TIDELINE_CHECK_OK(control.check());
    if (pollfd output{child.output(), POLLIN, 0}; ::poll(&output, 1, kCancelCheckMs) <= 0) {
      if (std::chrono::steady_clock::now() - heard < kSamplerSilenceMax) continue;
      return Error{ErrorCode::kDeadlineExceeded, "the camera process hangs"};
    }
    heard = std::chrono::steady_clock::now();
    const std::span<char> room = reader.room();
    const ssize_t got = ::read(child.output(), room.data(), room.size());
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) return std::optional<Message>();
    TIDELINE_TRY(std::optional<Message> message, reader.filled(static_cast<std::size_t>(got)));
    if (message) return message;
  }
}

}  // namespace

Result<std::size_t> sample_video(const std::string& file, std::size_t most, const std::string& folder, const Control& control) {
  if (std::error_code missing; !std::filesystem::is_regular_file(file, missing) || file.find('\n') != std::string::npos)
    return Error{ErrorCode::kNotFound, fmt::format("there is no video file '{}'", printable(file, 400))};
  TIDELINE_TRY(const std::string program, camera_program());
  TIDELINE_TRY(Process child, Process::start({.words = {program, "--sample", std::to_string(most)},
                                              .pipe_output = true,
                                              .input = settings_text({.address = file}) + '\n' + key_rule_text({}) + '\n' +
                                                       demand_text({}) + '\n',
                                              .environment = helper_environment()}));
  FrameFiles frames(folder, most);
  MessageReader reader;
  std::string trouble = "it has no frames";
  for (;;) {
    TIDELINE_TRY(const std::optional<Message> message, next_message(child, reader, control));
    if (!message) {
      const ProcessEnd end = child.end(std::chrono::seconds(1));
      if (end.exit_code == kNoLibraries) return Error{ErrorCode::kUnsupported, kNeedsLibraries, ErrorReason::kMissingFeature};
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("'{}': the camera process ended with {}", printable(file, 400), to_string(end))};
    }
    if (message->kind == Message::Kind::kEnd) break;
    if (message->kind == Message::Kind::kTrouble || message->kind == Message::Kind::kDamage)
      trouble = terminal_safe(message->bytes);
    if (message->kind != Message::Kind::kFrame) continue;
    TIDELINE_CHECK_OK(frames.add(message->bytes));
    control.report({"Reading the video", std::min(frames.size(), most), most});
  }
  frames.trim();
  if (frames.size() == 0) return Error{ErrorCode::kInvalidArgument, fmt::format("'{}': {}", printable(file, 400), trouble)};
  return frames.size();
}

}  // namespace tideline::camera
