// Process: a program of ours that runs beside us. Started without a shell, ended by its id, never left behind: it dies with the
// thread that started it, and with this object. Not thread-safe.
//
//   TIDELINE_TRY(auto daemon, Process::start({.words = {"tideline", "node"}, .pipe_output = true}));
//   TIDELINE_TRY(const std::string ready, daemon.read_line(deadline));
//   ...
//   daemon.end(std::chrono::seconds(3));
#pragma once

#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include <sys/types.h>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "core/platform/descriptor.h"

namespace tideline {

namespace limits {
// What a program is handed before it reads: as much as the smallest pipe holds.
inline constexpr std::size_t kProcessInputBytesMax = 4096;
}  // namespace limits

struct ProcessOptions {
  std::vector<std::string> words;  // the program, searched in PATH, and its arguments
  bool pipe_output = false;        // its standard output can be read; otherwise it is ours
  std::string error_file;          // its standard error is appended there; empty: ours
  bool own_group = true;           // Ctrl-C at the terminal does not reach it
  // What it reads on its standard input, and then the end: for what nobody else may see, as its arguments and its environment can
  // be seen. At most limits::kProcessInputBytesMax. Nothing: ours.
  std::optional<std::string> input;
  bool pipe_input = false;                                   // its standard input can be written to instead
  std::optional<std::vector<std::string>> environment = {};  // NAME=VALUE (child_environment.h). Nothing: ours
};

// How a process ended.
struct ProcessEnd {
  int exit_code = 0;  // meaningless after a signal
  int signal = 0;     // 0: it exited
  bool good() const { return signal == 0 && exit_code == 0; }
};
// "exit code 3", "signal 9 (Killed)".
std::string to_string(const ProcessEnd& end);

class Process {
 public:
  // kNotFound when there is no such program; kOverloaded when the system gives no process or descriptor.
  static Result<Process> start(const ProcessOptions& options);
  // Runs `body` in a copy of this process instead of a program (`words` are ignored), and ends with the exit code that it
  // returns, or 1 when it throws: for programs that take long to start. The copy is there at once and shares the memory that
  // neither writes to. Only this thread comes along, and of the descriptors only the standard ones; its signals are the usual
  // ones. REQUIRES: no other thread is in the middle of anything that `body` needs. kOverloaded.
  static Result<Process> start_copy(const std::function<int()>& body, const ProcessOptions& options);
  Process(Process&& other) noexcept;
  Process& operator=(Process&& other) noexcept;
  ~Process();  // kills it, if it still runs

  pid_t id() const { return id_; }
  // The next line of its output without its end, at most 4096 bytes. kDisconnected when there is none; kDeadlineExceeded;
  // kCancelled. REQUIRES: pipe_output.
  Result<std::string> read_line(SteadyTime deadline, const CancelToken& cancel);
  // Its standard output, for who reads bytes and not lines. REQUIRES: pipe_output.
  int output() const { return output_.get(); }
  // Its standard input. REQUIRES: pipe_input.
  int input() const { return input_.get(); }
  // It reads the end of its input.
  void close_input() { input_.reset(); }
  // How it ended, if it has.
  std::optional<ProcessEnd> ended();
  // Waits for that until the deadline.
  std::optional<ProcessEnd> wait(SteadyTime deadline);
  void signal(int number) const;
  // SIGTERM, and SIGCONT because a frozen one cannot end; SIGKILL when it has not ended in time.
  ProcessEnd end(std::chrono::milliseconds patience);

 private:
  Process() = default;

  pid_t id_ = -1;
  Descriptor input_;
  Descriptor output_;
  std::string unread_;
  std::optional<ProcessEnd> end_;
};

// Runs a program to its end and returns what it said on both outputs, at most 64 kB. kNotFound when there is no such program;
// kDeadlineExceeded; kUnsupported with the start of what it said when it ended badly.
Result<std::string> run_program(const std::vector<std::string>& words, SteadyTime deadline);

}  // namespace tideline
