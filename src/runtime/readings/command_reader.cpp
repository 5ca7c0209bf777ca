#include "runtime/readings/command_reader.h"

#include <system_error>

#include "core/base/backoff.h"
#include "core/base/guard.h"
#include "core/endpoints/camera_limits.h"
#include "core/series/csv_layout.h"
#include "core/series/json_readings.h"
#include "runtime/pipeline/command_output.h"

namespace tideline {
namespace {

constexpr std::size_t kOutputHeadBytesMax = 65'536;

// The text of a command's output before its first reading.
class OutputHead {
 public:
  std::string_view text() const { return text_; }
  bool is_complete() const { return is_complete_; }

  void add(std::string_view piece) {
    if (is_complete_) return;
    text_ += piece;
    for (std::size_t end = 0; (end = text_.find('\n', lines_end_)) != std::string::npos; lines_end_ = end + 1) {
      std::string_view line = std::string_view(text_).substr(lines_end_, end - lines_end_);
      if (line.ends_with('\r')) line.remove_suffix(1);
      is_complete_ = series::looks_like_json(line) || series::is_data_row(line);
      if (is_complete_) break;
    }
    is_complete_ = is_complete_ || text_.size() > kOutputHeadBytesMax;
    if (is_complete_) text_.resize(lines_end_);
  }

 private:
  std::string text_;
  std::size_t lines_end_ = 0;
  bool is_complete_ = false;
};

}  // namespace

CommandReader::~CommandReader() {
  stop_.cancel();
  if (thread_.joinable()) thread_.join();
}

bool CommandReader::start() {
  const std::lock_guard lock(mutex_);
  try {
    if (!thread_.joinable()) thread_ = std::thread([this] { run(); });
  } catch (const std::system_error&) {
    return false;
  }
  return true;
}

bool CommandReader::run_once() {
  OutputHead head;
  bool is_line_start = true;
  const CommandEnd end = read_command_output(command_, stop_, [&](std::string_view piece) {
    if (piece.empty()) return true;
    const SteadyTime now = std::chrono::steady_clock::now();
    // A head that is still growing goes on in the piece.
    listeners_.each([&](Listener& listener) {
      listener.on_output(piece, head.text(), is_line_start || !head.is_complete(), now - blocked_);
    });
    blocked_ += std::chrono::steady_clock::now() - now;
    head.add(piece);
    is_line_start = piece.ends_with('\n');
    return true;
  });
  listeners_.each(
      [&](Listener& listener) { listener.on_end("the command that writes its readings " + end.text, end.is_success); });
  return head.is_complete();
}

void CommandReader::run() {
  Backoff backoff(limits::kReconnectDelayMin, limits::kReconnectDelayMax);
  while (!stop_.cancelled()) {
    guarded("reading a command's readings", [&] {
      if (run_once()) backoff.reset();
    });
    if (!restarts_) return;
    (void)stop_.wait_for(backoff.next());
  }
}

}  // namespace tideline
