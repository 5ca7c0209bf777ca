// Outlet: hands events to the sinks of a fleet or a run. publish() never waits for a sink: each has a thread and a queue of its
// own.
//
// Thread-safe. What a broker or a server has not taken waits on disk (spool.h) and goes out in order when it can, also after a
// restart. A file or a command that fails is tried again with the next event; what it missed meanwhile is counted.
//
//   TIDELINE_TRY(auto outlet, Outlet::open(sinks, "fleet.yaml.answers"));
//   outlet->publish(0, {.task = "door", .source = "cam1", .line = json});
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "answers/answer_sink.h"
#include "answers/event.h"
#include "answers/sink_status.h"
#include "base/result.h"

namespace tideline::answers {

// Of one sink, since it was opened.
struct SinkState {
  std::uint64_t delivered = 0;
  std::uint64_t waiting = 0;
  std::uint64_t lost = 0;
  std::string trouble;  // why it takes nothing now; empty: it does
};

// The way to one place; its calls come from one thread.
class SinkWriter {
 public:
  virtual ~SinkWriter() = default;
  // Hears of every event, before any filter, and of tasks that are going to have some (Outlet::expect()): without a line.
  virtual void see(const std::vector<Event>&) {}
  // Takes the events that pass its filter, perhaps none, and goes on with what it has under way.
  virtual void take(std::vector<Event> events) = 0;
  virtual SinkState state() const = 0;  // from any thread
  // Ends what is under way, within about a second.
  virtual void finish() {}
};

class Outlet {
 public:
  // `store`: the file beside which events of brokers and servers wait, one for each ("STORE-1"). An error names the sink that
  // cannot be used at all: a folder that is not there, a password file that cannot be read. A broker that is away is no error.
  static Result<std::unique_ptr<Outlet>> open(const std::vector<AnswerSink>& sinks, const std::string& store);
  virtual ~Outlet() = default;
  // `sink`: its place in the list.
  virtual void publish(std::size_t sink, Event event) = 0;
  // Events of this source of this task are going to come, one in `period_ms`.
  virtual void expect(std::size_t sink, const std::string& task, const std::string& source, std::int64_t period_ms) = 0;
  virtual std::vector<SinkState> states() const = 0;
  virtual std::vector<SinkStatus> sink_statuses() const = 0;
  // A sequence number that covers everything published so far.
  virtual std::uint64_t published() const = 0;
  // Every event up to this sequence number is delivered, spooled, filtered out or counted as lost. Never blocks.
  virtual std::uint64_t secured() const = 0;
  // Waits until the writers have taken all that was published: it is written, or waits on the disk. A few seconds at most.
  virtual void settle() = 0;
};

Result<std::unique_ptr<SinkWriter>> open_file(const std::string& path);
std::unique_ptr<SinkWriter> open_command(const std::string& command);
Result<std::unique_ptr<SinkWriter>> open_pictures(const std::string& folder, Bytes bytes_max);
Result<std::unique_ptr<SinkWriter>> open_mqtt(const AnswerSink& sink, const std::string& store);
// `patience`: how long a server may refuse an event before the next ones get their turn.
Result<std::unique_ptr<SinkWriter>> open_post(const AnswerSink& sink, const std::string& store,
                                              std::chrono::milliseconds patience = std::chrono::seconds(30));

}  // namespace tideline::answers
