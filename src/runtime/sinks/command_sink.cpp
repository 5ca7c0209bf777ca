// Events as lines on the standard input of a command. An event is accepted when the command has read it. Only one line is in the
// pipe at a time, so a command that reads a buffer, handles one line and exits takes no other line with it.
#include <csignal>
#include <optional>
#include <thread>

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "core/platform/child_environment.h"
#include "core/platform/command_folder.h"
#include "core/platform/process.h"
#include "runtime/sinks/sink.h"

namespace tideline::answers {
namespace {

// How soon a wait for the command notices a cancellation.
constexpr int kCommandPollMs = 100;
// Between SIGTERM and SIGKILL.
constexpr std::chrono::seconds kTerminateTime{1};
// The outer shell dies with this program. The command outlives it, reads the end of its input, and can flush what it has read.
constexpr const char* kWrapper = R"(cd -- "$1" && /bin/sh -c "$2"; exit $?)";

class CommandSink : public Sink {
 public:
  CommandSink(std::string command, const std::string& folder, SinkHealth& health)
      : command_(std::move(command)), folder_(command_folder(command_, folder)), health_(health) {}

  std::vector<Reply> send(EventBatch events, const CancelToken& cancel) override {
    const std::string line = events.front()->line + '\n';
    while (true) {
      const bool is_fresh = !process_;
      if (const Status started = is_fresh ? start() : Status(); !started) return {Reply::retry(started.error().message)};
      if (feed(line, cancel)) return {Reply::accepted()};
      if (cancel.cancelled()) return {Reply::retry("interrupted")};
      const ProcessEnd end = reap();
      const std::string ended = fmt::format("the command {} ended with {}", health_.name(), to_string(end));
      if (is_fresh) return {{end.good() ? Reply::Kind::kRejected : Reply::Kind::kRetry, ended + " without reading the event"}};
      if (!end.good()) health_.warn(ended + " and was restarted");
    }
  }

  void close(std::chrono::milliseconds grace) override {
    if (!process_) return;
    process_->close_input();
    if (const auto end = process_->wait(std::chrono::steady_clock::now() + grace)) {
      if (!end->good()) health_.warn(fmt::format("the command {} ended with {}", health_.name(), to_string(*end)));
      return;
    }
    health_.warn(fmt::format("the command {} did not exit at the end of its input, and was terminated", health_.name()));
    // The shell is reaped last: until then the number of its process group cannot be reused.
    ::kill(-process_->id(), SIGTERM);
    ::kill(-process_->id(), SIGCONT);
    std::this_thread::sleep_for(kTerminateTime);
    ::kill(-process_->id(), SIGKILL);
    process_.reset();
  }

 private:
  Status start() {
    TIDELINE_TRY(process_, Process::start({.words = {"/bin/sh", "-c", kWrapper, "sh", folder_, command_},
                                           .pipe_input = true,
                                           .environment = command_environment(command_)}));
    ::fcntl(process_->input(), F_SETFL, O_NONBLOCK);
    // A pipe of one page is writable only when it is empty, so poll() says when the line has been read.
    ::fcntl(process_->input(), F_SETPIPE_SZ, 1);
    return {};
  }

  // True once the command has read all of `line`; false if it has exited first, or on `cancel`.
  bool feed(std::string_view line, const CancelToken& cancel) const {
    const int pipe = process_->input();
    while (!cancel.cancelled()) {
      pollfd state{pipe, POLLOUT, 0};
      if (::poll(&state, 1, kCommandPollMs) <= 0) continue;
      int unread = 0;
      if (line.empty() && ::ioctl(pipe, FIONREAD, &unread) == 0 && unread == 0) return true;
      if ((state.revents & POLLERR) != 0) return false;
      if (line.empty()) {
        cancel.wait_for(std::chrono::milliseconds(1));  // the system did not shrink the pipe
      } else if (const ssize_t count = ::write(pipe, line.data(), line.size()); count >= 0) {
        line.remove_prefix(static_cast<std::size_t>(count));
      } else if (errno != EAGAIN && errno != EINTR) {
        return false;
      }
    }
    return false;
  }

  // The outer shell holds the pipe until it exits, so this waits only for a moment.
  ProcessEnd reap() {
    (void)process_->wait(std::chrono::steady_clock::now() + kTerminateTime);
    const ProcessEnd end = process_->end(kTerminateTime);
    process_.reset();
    return end;
  }

  const std::string command_;
  const std::string folder_;
  SinkHealth& health_;
  std::optional<Process> process_;
};

}  // namespace

std::unique_ptr<Sink> open_command_sink(const AnswerSink& config, const std::string& folder, SinkHealth& health) {
  return std::make_unique<CommandSink>(config.target, folder, health);
}

}  // namespace tideline::answers
