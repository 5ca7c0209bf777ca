#include "runtime/pipeline/command_output.h"

#include <cerrno>
#include <chrono>
#include <csignal>

#include <poll.h>
#include <unistd.h>

#include "core/platform/child_environment.h"
#include "core/platform/process.h"

namespace tideline {
namespace {

constexpr int kCommandQuietMs = 200;
constexpr std::chrono::milliseconds kCommandEndTimeout{300};
constexpr std::size_t kCommandPieceBytes = 65'536;

}  // namespace

CommandEnd read_command_output(const std::string& command, const CancelToken& stop,
                               const std::function<bool(std::string_view piece)>& take) {
  auto process =
      Process::start({.words = {"/bin/sh", "-c", command}, .pipe_output = true, .environment = command_environment(command)});
  if (!process) return {"cannot be started: " + process.error().message};
  std::string piece(kCommandPieceBytes, '\0');
  while (!stop.cancelled()) {
    pollfd watched{.fd = process->output(), .events = POLLIN, .revents = 0};
    const int ready = ::poll(&watched, 1, kCommandQuietMs);
    const ssize_t got = ready <= 0 ? ready : ::read(process->output(), piece.data(), piece.size());
    if (got < 0 && errno == EINTR) continue;
    if (got < 0 || (got == 0 && ready > 0) || !take({piece.data(), static_cast<std::size_t>(got)})) break;
  }
  // What the shell has started too.
  (void)::kill(-process->id(), SIGTERM);
  const ProcessEnd end = process->end(kCommandEndTimeout);
  return {"has ended with " + to_string(end), end.good()};
}

}  // namespace tideline
