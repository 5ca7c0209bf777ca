#include "runtime/camera/video_decoder.h"

#include <array>
#include <cerrno>

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include "core/base/text.h"
#include "core/endpoints/camera_limits.h"
#include "runtime/camera/camera_link.h"
#include "runtime/camera/little_endian.h"
#include "runtime/camera/program.h"
#include "runtime/camera/video_piece.h"

namespace tideline::camera {
namespace {

constexpr std::chrono::milliseconds kAskWhetherOver{20};
constexpr std::chrono::seconds kStart{10};

// Until the descriptor can be read or written.
Status await(int descriptor, short what, SteadyTime deadline, const CancelToken& cancel) {
  while (true) {
    if (cancel.cancelled())
      return Error{ErrorCode::kCancelled, "[camera] the client cancelled the request during video decoding"};
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
    if (left.count() <= 0)
      return Error{ErrorCode::kDeadlineExceeded, "[camera] decoding the camera's video took longer than the deadline allows"};
    pollfd watched{descriptor, what, 0};
    const int ready = ::poll(&watched, 1, static_cast<int>(std::min(left, kAskWhetherOver).count()));
    if (ready > 0) return {};
    if (ready < 0 && errno != EINTR) return Error{ErrorCode::kInternal, "[camera] cannot wait for the video decoder"};
  }
}

}  // namespace

Status VideoDecoder::check() {
  TIDELINE_TRY(const std::string program, camera_program());
  const auto said = run_program({program, "--version"}, std::chrono::steady_clock::now() + kStart);
  if (said) return {};
  return Error{ErrorCode::kUnsupported, fmt::format("[camera] {}", kNeedsLibraries)};
}

Result<std::string> VideoDecoder::picture(std::string_view piece, SteadyTime deadline, const CancelToken& cancel) {
  // Before anything starts for it.
  TIDELINE_TRY(const VideoPiece checked, parse_video_piece(piece));
  const Error lost{ErrorCode::kOverloaded, "[camera] earlier frames are missing: decoding resumes at the next key frame"};
  if (!checked.begins_anew && next_ != checked.first) return lost;
  next_.reset();
  auto made = ask(piece, deadline, cancel);
  if (made) next_ = checked.first + checked.frames.size();
  // What is left half said would answer the next question.
  if (!made && made.error().code != ErrorCode::kCorrupt) program_.reset();
  return made;
}

Result<std::string> VideoDecoder::ask(std::string_view piece, SteadyTime deadline, const CancelToken& cancel) {
  if (!program_) {
    TIDELINE_TRY(std::string program, camera_program());
    TIDELINE_TRY(program_, Process::start({.words = {std::move(program), "--decode"}, .pipe_output = true, .pipe_input = true}));
    ::fcntl(program_->input(), F_SETFL, O_NONBLOCK);
  }
  const Error ended{ErrorCode::kOverloaded, "[camera] the video decoder process has exited"};
  std::array<char, 4> length{};
  put(length.data(), static_cast<std::uint32_t>(piece.size()));
  for (std::string_view rest : {std::string_view(length.data(), length.size()), piece})
    while (!rest.empty()) {
      TIDELINE_CHECK_OK(await(program_->input(), POLLOUT, deadline, cancel));
      const ssize_t written = ::write(program_->input(), rest.data(), rest.size());
      if (written < 0 && errno != EAGAIN && errno != EINTR) return ended;
      rest.remove_prefix(static_cast<std::size_t>(std::max<ssize_t>(written, 0)));
    }
  MessageReader reader;
  while (true) {
    TIDELINE_CHECK_OK(await(program_->output(), POLLIN, deadline, cancel));
    const std::span<char> room = reader.room();
    const ssize_t got = ::read(program_->output(), room.data(), room.size());
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) return ended;
    auto message = reader.filled(static_cast<std::size_t>(got));
    if (!message) return Error{ErrorCode::kOverloaded, message.error().message};
    if (!*message) continue;
    if ((*message)->kind == Message::Kind::kFrame) return std::move((*message)->bytes);
    return Error{ErrorCode::kCorrupt, fmt::format("[camera] {}", printable((*message)->bytes))};
  }
}

}  // namespace tideline::camera
