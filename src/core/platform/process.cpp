#include "core/platform/process.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <numeric>
#include <utility>
#include <vector>

#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/error_reason.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/child_environment.h"
#include "core/platform/open_files.h"

namespace tideline {
namespace {

// How soon an end, a line or a cancellation is noticed at the latest.
constexpr std::chrono::milliseconds kTick{20};
// Numbers of descriptors to try where nothing lists those that are open.
constexpr rlim_t kDescriptorsMost = 1u << 20;

Error no_resource(const char* what) {
  const bool is_at_limit = errno == EMFILE;
  const std::string why = is_at_limit ? open_file_limit_text() : std::strerror(errno);
  return {ErrorCode::kOverloaded, fmt::format("cannot create a {}: {}", what, why),
          is_at_limit ? ErrorReason::kOpenFileLimit : ErrorReason::kNone};
}

struct Pipe {
  Descriptor read, write;
  static Result<Pipe> make() {
    std::array<int, 2> ends{};
    if (::pipe2(ends.data(), O_CLOEXEC) != 0) return no_resource("pipe");
    return Pipe{Descriptor(ends[0]), Descriptor(ends[1])};
  }
};

// What a child is given by the process that starts it.
struct Place {
  int input = -1;  // below 0: the parent's
  int output = -1;
  int errors = -1;
  bool own_group = true;
  pid_t parent = 0;
};

// In the child: only what is allowed between fork and exec. False when its parent has ended already.
bool settle(const Place& place) {
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (::getppid() != place.parent) return false;
  struct sigaction usual {};
  if (place.own_group) {
    ::setpgid(0, 0);
    // What came for the group that it has left is not for it: ignoring a signal forgets one that waits.
    for (const int number : {SIGHUP, SIGINT, SIGQUIT, SIGTERM}) {
      usual.sa_handler = SIG_IGN;
      ::sigaction(number, &usual, nullptr);
      usual.sa_handler = SIG_DFL;
      ::sigaction(number, &usual, nullptr);
    }
  }
  if (place.input >= 0) ::dup2(place.input, STDIN_FILENO);
  if (place.output >= 0) ::dup2(place.output, STDOUT_FILENO);
  if (place.errors >= 0) ::dup2(place.errors, STDERR_FILENO);
  sigset_t none;
  sigemptyset(&none);
  ::sigprocmask(SIG_SETMASK, &none, nullptr);
  usual.sa_handler = SIG_DFL;
  ::sigaction(SIGPIPE, &usual, nullptr);
  return true;
}

// Until the child has settled and let go of its end: only then can it be sent signals. What it says against going on, or 0.
int wait_for_start(Pipe& report) {
  report.write.reset();
  int reason = 0;
  ssize_t got = 0;
  while ((got = ::read(report.read.get(), &reason, sizeof reason)) < 0 && errno == EINTR) {
  }
  return got == sizeof reason ? reason : 0;
}

// The child's id; `child` runs there.
template <typename Child>
Result<pid_t> fork_into(const Child& child) {
  // None may reach the child before it has its group.
  sigset_t all, before;
  sigfillset(&all);
  ::pthread_sigmask(SIG_SETMASK, &all, &before);
  const pid_t id = ::fork();
  if (id == 0) {
    child();
    ::_exit(127);
  }
  const int reason = errno;
  ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
  errno = reason;
  if (id < 0) return no_resource("process");
  return id;
}

// Closes all descriptors from `first` on, in a child. Kernels before 5.9 lack the call, and some containers forbid it.
void close_from(int first) {
  if (::close_range(static_cast<unsigned>(first), ~0U, 0) == 0) return;
  std::vector<int> open;
  if (DIR* const folder = ::opendir("/proc/self/fd")) {
    while (const dirent* const entry = ::readdir(folder)) open.push_back(std::atoi(entry->d_name));
    ::closedir(folder);
  } else {
    rlimit limit{};
    ::getrlimit(RLIMIT_NOFILE, &limit);
    open.resize(static_cast<std::size_t>(std::min<rlim_t>(limit.rlim_cur, kDescriptorsMost)));
    std::iota(open.begin(), open.end(), 0);
  }
  for (const int each : open)
    if (each >= first) ::close(each);
}

// In the child, without allocating. Libraries such as libmosquitto open sockets without close-on-exec, and a child that outlives
// its parent would keep their connections open. Inherited files and pipes stay, since an argument may name one as /dev/fd/N.
void close_sockets_on_exec() {
  const Descriptor folder(::open("/proc/self/fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  alignas(dirent64) std::array<char, 4096> entries{};
  for (ssize_t size = 0; (size = ::getdents64(folder.get(), entries.data(), entries.size() - sizeof(dirent64))) > 0;) {
    for (const char* at = entries.data(); at < entries.data() + size;) {
      const auto* const entry = reinterpret_cast<const dirent64*>(at);
      at += entry->d_reclen;
      int each = 0;
      (void)std::from_chars(entry->d_name, at, each);
      struct stat facts {};
      if (each > STDERR_FILENO && ::fstat(each, &facts) == 0 && S_ISSOCK(facts.st_mode)) ::fcntl(each, F_SETFD, FD_CLOEXEC);
    }
  }
}

int poll_ms(SteadyTime deadline) {
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
  return static_cast<int>(std::clamp<std::int64_t>(left.count(), 0, kTick.count()));
}

// What can be read within a tick; false at the end of the stream.
bool read_more(int fd, std::string& into, int timeout_ms) {
  pollfd readable{fd, POLLIN, 0};
  if (::poll(&readable, 1, timeout_ms) <= 0) return true;
  std::array<char, 4096> chunk{};
  const ssize_t got = ::read(fd, chunk.data(), chunk.size());
  if (got < 0) return errno == EINTR || errno == EAGAIN;
  into.append(chunk.data(), static_cast<std::size_t>(got));
  return got > 0;
}

// An empty one for a program that reads what we read.
Result<Descriptor> open_input(const std::optional<std::string>& text) {
  if (!text) return Descriptor();
  if (text->size() > limits::kProcessInputBytesMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("at most {} bytes can be handed to a program", limits::kProcessInputBytesMax)};
  TIDELINE_TRY(Pipe pipe, Pipe::make());
  // Every pipe has room for that, so this does not wait for a reader.
  if (::write(pipe.write.get(), text->data(), text->size()) != static_cast<ssize_t>(text->size())) return no_resource("pipe");
  return std::move(pipe.read);
}

Result<std::pair<pid_t, Pipe>> start_with(const std::vector<std::string>& words, bool pipe_output, bool join_errors,
                                          const Descriptor& errors, const Descriptor& input, bool own_group,
                                          const std::optional<std::vector<std::string>>& environment) {
  TIDELINE_TRY(Pipe report, Pipe::make());
  Pipe output;
  if (pipe_output) {
    TIDELINE_TRY(output, Pipe::make());
    // Sources read a child's output; a command sink only writes to its input.
    if (is_reserved_descriptor(output.read.get()))
      return Error{ErrorCode::kOverloaded, "cannot create a pipe: " + open_file_limit_text(), ErrorReason::kOpenFileLimit};
  }
  const auto pointers_to = [](const std::vector<std::string>& texts) {
    std::vector<char*> pointers;
    for (const std::string& text : texts) pointers.push_back(const_cast<char*>(text.c_str()));
    pointers.push_back(nullptr);
    return pointers;
  };
  const std::vector<char*> arguments = pointers_to(words);
  const std::vector<char*> variables = environment ? pointers_to(*environment) : std::vector<char*>();
  const Place place{input.get(), output.write.get(), join_errors ? output.write.get() : errors.get(), own_group, ::getpid()};
  TIDELINE_TRY(const pid_t child, fork_into([&] {
                 if (!settle(place)) return;
                 close_sockets_on_exec();
                 ::execvpe(arguments[0], arguments.data(), environment ? variables.data() : environ);
                 const int reason = errno;
                 (void)!::write(report.write.get(), &reason, sizeof reason);
               }));
  output.write.reset();
  if (const int reason = wait_for_start(report)) {
    while (::waitpid(child, nullptr, 0) < 0 && errno == EINTR) {
    }
    return Error{ErrorCode::kNotFound, fmt::format("cannot start '{}': {}", printable(words[0]), std::strerror(reason))};
  }
  return std::pair{child, std::move(output)};
}

Result<Descriptor> open_errors(const ProcessOptions& options) {
  Descriptor errors;
  if (options.error_file.empty()) return errors;
  errors.reset(::open(options.error_file.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
  if (errors) return errors;
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("cannot write to '{}': {}", printable(options.error_file), std::strerror(errno))};
}

}  // namespace

std::string to_string(const ProcessEnd& end) {
  if (end.signal == 0) return fmt::format("exit code {}", end.exit_code);
  return fmt::format("signal {} ({})", end.signal, ::strsignal(end.signal));
}

Result<Process> Process::start(const ProcessOptions& options) {
  TIDELINE_TRY(const Descriptor errors, open_errors(options));
  Pipe input;
  if (options.pipe_input) {
    TIDELINE_TRY(input, Pipe::make());
  } else {
    TIDELINE_TRY(input.read, open_input(options.input));
  }
  TIDELINE_TRY(auto started,
               start_with(options.words, options.pipe_output, false, errors, input.read, options.own_group, options.environment));
  Process process;
  process.id_ = started.first;
  process.input_ = std::move(input.write);
  process.output_ = std::move(started.second.read);
  return process;
}

Result<Process> Process::start_copy(const std::function<int()>& body, const ProcessOptions& options) {
  TIDELINE_TRY(const Descriptor errors, open_errors(options));
  Pipe output;
  if (options.pipe_output) {
    TIDELINE_TRY(output, Pipe::make());
  }
  TIDELINE_TRY(Pipe report, Pipe::make());
  // What waits to be written is not the copy's to write.
  std::fflush(nullptr);
  const Place place{-1, output.write.get(), errors.get(), options.own_group, ::getpid()};
  Process process;
  TIDELINE_TRY(process.id_, fork_into([&] {
                 if (!settle(place)) return;
                 // Whatever else happens, the one who started it does not wait for the report any more.
                 report.write.reset();
                 close_from(STDERR_FILENO + 1);
                 int exit_code = EXIT_FAILURE;
                 // Nothing may leave for the frames of the process that was copied.
                 try {
                   exit_code = body();
                 } catch (...) {
                 }
                 std::fflush(stdout);
                 ::_exit(exit_code);
               }));
  (void)wait_for_start(report);
  process.output_ = std::move(output.read);
  return process;
}

Process::Process(Process&& other) noexcept
    : id_(std::exchange(other.id_, -1)),
      input_(std::move(other.input_)),
      output_(std::move(other.output_)),
      unread_(std::move(other.unread_)),
      end_(std::exchange(other.end_, std::nullopt)) {}

Process& Process::operator=(Process&& other) noexcept {
  std::swap(id_, other.id_);
  std::swap(input_, other.input_);
  std::swap(output_, other.output_);
  std::swap(unread_, other.unread_);
  std::swap(end_, other.end_);
  return *this;
}

Process::~Process() {
  if (id_ > 0 && !end_) end(std::chrono::milliseconds(0));
}

Result<std::string> Process::read_line(SteadyTime deadline, const CancelToken& cancel) {
  while (true) {
    if (const auto end = unread_.find('\n'); end != std::string::npos) {
      std::string line = unread_.substr(0, end);
      unread_.erase(0, end + 1);
      return line;
    }
    if (unread_.size() > limits::kProcessLineBytesMax) return Error{ErrorCode::kCorrupt, "an output line is too long"};
    if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    if (std::chrono::steady_clock::now() >= deadline)
      return Error{ErrorCode::kDeadlineExceeded, "timed out waiting for its output"};
    if (!read_more(output_.get(), unread_, poll_ms(deadline))) return Error{ErrorCode::kDisconnected, "it has exited"};
  }
}

std::optional<ProcessEnd> Process::ended() {
  if (end_ || id_ <= 0) return end_;
  int status = 0;
  const pid_t found = ::waitpid(id_, &status, WNOHANG);
  if (found == id_)
    end_ = WIFSIGNALED(status) ? ProcessEnd{0, WTERMSIG(status)} : ProcessEnd{WEXITSTATUS(status), 0};
  else if (found < 0 && errno != EINTR)
    end_ = ProcessEnd{};
  return end_;
}

std::optional<ProcessEnd> Process::wait(SteadyTime deadline) {
  // Soon at first: most ends come at once.
  for (int tick_ms = 1; !ended(); tick_ms = std::min(2 * tick_ms, static_cast<int>(kTick.count()))) {
    const int left_ms = poll_ms(deadline);
    if (left_ms == 0) return std::nullopt;
    ::poll(nullptr, 0, std::min(left_ms, tick_ms));
  }
  return end_;
}

void Process::signal(int number) const {
  if (id_ > 0 && !end_) ::kill(id_, number);
}

ProcessEnd Process::end(std::chrono::milliseconds patience) {
  if (id_ <= 0) return {};
  if (patience.count() > 0 && !ended()) {
    signal(SIGTERM);
    signal(SIGCONT);
    (void)wait(std::chrono::steady_clock::now() + patience);
  }
  if (!ended()) {
    signal(SIGKILL);
    int status = 0;
    while (::waitpid(id_, &status, 0) < 0 && errno == EINTR) {
    }
    end_ = WIFSIGNALED(status) ? ProcessEnd{0, WTERMSIG(status)} : ProcessEnd{WEXITSTATUS(status), 0};
  }
  return *end_;
}

Result<std::string> run_program(const std::vector<std::string>& words, SteadyTime deadline) {
  TIDELINE_TRY(auto started, start_with(words, true, true, Descriptor(), Descriptor(), true, helper_environment()));
  auto& [child, output] = started;
  std::string said;
  bool in_time = true;
  while (read_more(output.read.get(), said, poll_ms(deadline))) {
    if (said.size() > limits::kProcessSaidBytesMax) said.resize(limits::kProcessSaidBytesMax);
    if (std::chrono::steady_clock::now() < deadline) continue;
    in_time = false;
    ::kill(child, SIGKILL);
    break;
  }
  int status = 0;
  while (::waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  const std::string line = fmt::format("{}", fmt::join(words, " "));
  if (!in_time) return Error{ErrorCode::kDeadlineExceeded, fmt::format("'{}' took too long", printable(line, 200))};
  if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return said;
  return Error{ErrorCode::kUnsupported, fmt::format("'{}' failed: {}", printable(line, 200), printable(said, 200))};
}

}  // namespace tideline
