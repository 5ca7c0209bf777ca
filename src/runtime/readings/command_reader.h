// CommandReader: one command that writes lines of readings, for all that read them. With `restarts`, a command that ends is
// started again with a growing delay. Thread-safe; it has a thread of its own, which calls the listeners.
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

#include "core/base/cancel.h"
#include "core/base/units.h"
#include "runtime/pipeline/listeners.h"

namespace tideline {

class CommandReader {
 public:
  // A call that blocks holds the command up.
  class Listener {
   public:
    virtual ~Listener() = default;
    // `head`: the lines before the first reading of this run, if `piece` comes after them: a listener that has joined late needs
    // the header. `is_line_start`: of `piece`. `written`: by a clock that stands still while any listener holds the command up.
    virtual void on_output(std::string_view piece, std::string_view head, bool is_line_start, SteadyTime written) = 0;
    virtual void on_end(const std::string& why, bool is_success) = 0;
  };

  CommandReader(std::string command, bool restarts) : command_(std::move(command)), restarts_(restarts) {}
  ~CommandReader();
  CommandReader(const CommandReader&) = delete;
  CommandReader& operator=(const CommandReader&) = delete;

  Listeners<Listener>& listeners() { return listeners_; }
  // Does nothing the second time. False: there is no thread for it.
  bool start();

 private:
  void run();
  // False: the command has written no reading.
  bool run_once();

  const std::string command_;
  const bool restarts_;
  const CancelToken stop_;
  Listeners<Listener> listeners_;
  Nanos blocked_{0};  // of its thread
  std::mutex mutex_;
  std::thread thread_;  // guarded by mutex_
};

}  // namespace tideline
