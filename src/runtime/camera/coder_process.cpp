#include "runtime/camera/coder_process.h"

#include <array>
#include <cerrno>
#include <future>
#include <thread>

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include "core/platform/child_environment.h"
#include "core/platform/process.h"
#include "runtime/camera/little_endian.h"
#include "runtime/camera/program.h"

namespace tideline::camera {
namespace {

constexpr std::chrono::milliseconds kAskWhetherOver{20};
// Fewer context switches for each image, and still little of the user's quota of pipe memory.
constexpr int kCoderPipeBytes = 256 << 10;

// Until the descriptor can be read or written.
Status await(int descriptor, short what, SteadyTime deadline, const CancelToken& cancel) {
  while (true) {
    if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "the client cancelled the request during video coding"};
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
    if (left.count() <= 0) return Error{ErrorCode::kDeadlineExceeded, "video coding took longer than the deadline allows"};
    pollfd watched{descriptor, what, 0};
    const int ready = ::poll(&watched, 1, static_cast<int>(std::min(left, kAskWhetherOver).count()));
    if (ready > 0) return {};
    if (ready < 0 && errno != EINTR) return Error{ErrorCode::kInternal, "cannot wait for the video coder"};
  }
}

Result<Message> exchange_with(Process& program, std::string_view head, std::string_view body, SteadyTime deadline,
                              const CancelToken& cancel) {
  const Error ended{ErrorCode::kOverloaded, "the video coder process has exited"};
  std::array<char, 4> length{};
  put(length.data(), static_cast<std::uint32_t>(head.size() + body.size()));
  for (std::string_view rest : {std::string_view(length.data(), length.size()), head, body})
    while (!rest.empty()) {
      TIDELINE_CHECK_OK(await(program.input(), POLLOUT, deadline, cancel));
      const ssize_t written = ::write(program.input(), rest.data(), rest.size());
      if (written < 0 && errno != EAGAIN && errno != EINTR) return ended;
      rest.remove_prefix(static_cast<std::size_t>(std::max<ssize_t>(written, 0)));
    }
  MessageReader reader;
  while (true) {
    TIDELINE_CHECK_OK(await(program.output(), POLLIN, deadline, cancel));
    const std::span<char> room = reader.room();
    const ssize_t got = ::read(program.output(), room.data(), room.size());
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) return ended;
    auto message = reader.filled(static_cast<std::size_t>(got));
    if (!message) return Error{ErrorCode::kOverloaded, message.error().message};
    if (*message) return std::move(**message);
  }
}

}  // namespace

// A Process dies with the thread that started it, so it gets one that only waits.
class CoderProcess::Child {
 public:
  explicit Child(ProcessOptions options) {
    std::packaged_task<Result<Process>()> start([options = std::move(options)] { return Process::start(options); });
    auto started = start.get_future();
    parent_ = std::jthread([start = std::move(start), over = lifetime_.get_future()]() mutable {
      start();
      over.wait();
    });
    process_ = started.get();
  }
  Result<Process>& process() { return process_; }

 private:
  std::jthread parent_;
  std::promise<void> lifetime_;  // its destruction releases the thread
  Result<Process> process_ = Error{};
};

Result<Message> CoderProcess::ask(std::string_view head, std::string_view body, SteadyTime deadline, const CancelToken& cancel) {
  if (!child_) {
    TIDELINE_TRY(std::string program, camera_program());
    auto child = std::make_shared<Child>(ProcessOptions{
        .words = {std::move(program), mode_}, .pipe_output = true, .pipe_input = true, .environment = helper_environment()});
    Result<Process>& process = child->process();
    if (!process) return process.error();
    ::fcntl(process->input(), F_SETFL, O_NONBLOCK);
    for (const int pipe : {process->input(), process->output()}) ::fcntl(pipe, F_SETPIPE_SZ, kCoderPipeBytes);
    child_ = std::move(child);
  }
  auto reply = exchange_with(*child_->process(), head, body, deadline, cancel);
  // The rest of this reply would be taken for the next one.
  if (!reply) child_.reset();
  return reply;
}

}  // namespace tideline::camera
