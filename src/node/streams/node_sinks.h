// NodeSinks: the sinks that a node's operator allows, open for as long as the node runs. Streams publish to them by name, with or
// without a coordinator. An EventPublisher does the work; the counters survive a restart.
//
// Thread-safe. Only open(), tick() and close() wait, and they are called from one thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/log.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "net/wire/stream_messages.h"
#include "node/streams/sinks_file.h"
#include "node/streams/stream_file.h"
#include "runtime/events/event_publisher.h"
#include "runtime/sinks/filter_state.h"

namespace tideline::streams {

class NodeSinks {
 public:
  struct Options {
    std::string node;
    NamedSinks sinks;
    std::string folder;  // the working directory of commands
    std::string store;   // the prefix of the names of its files
  };
  // An error names the sink whose configuration cannot work, or whose host a caller could choose.
  static Result<std::unique_ptr<NodeSinks>> open(const Options& options);

  // The events of one stream; the visits of a task end with its last one. `payload`: of the request. kInvalidArgument for an
  // unknown name, a filter where the sink has its own, and a damaged signature. This must outlive it.
  Result<std::shared_ptr<const EventSource>> subscribe(const wire::StartStream& request, std::string_view payload);
  // See EventPublisher::expect().
  void expect(const EventSource& from, FrameFeed* feed) { publisher_->expect(from, feed); }
  // Builds the event from the stored result, as the coordinator does, so both have the same id and content. `image`: the whole
  // frame, of which the store may keep only the header. A result that gives no event is counted as lost. One call at a time for
  // each source. REQUIRES: its request did not fail.
  void publish(const EventSource& from, const KeptAnswer& stored, const std::shared_ptr<const std::string>& image = nullptr);

  // One for each destination, under the first name that has it; then orphan spools. The counters that it returns survive
  // a crash of the process.
  std::vector<wire::StreamNews::Sink> statuses() const;
  // Logs errors and recoveries, and saves the counters when that is due. Call it a few times a second.
  void tick();
  // Delivers what it can, and spools the rest.
  void close();

 private:
  struct Counters {
    std::uint64_t delivered = 0;
    std::uint64_t lost = 0;
    std::string last_error;
  };
  explicit NodeSinks(const Options& options) : node_(options.node), counters_file_(options.store + ".counters") {}
  Status add_sink(EventSource& source, const std::string& name, const answers::AnswerFilter& filter);
  void count_subscriber(const std::string& task, bool is_added);
  // Those of the outlet, plus `carried_`.
  std::vector<answers::SinkStatus> totals() const;
  std::string counters_text(const std::vector<answers::SinkStatus>& totals) const;
  void load_counters(const std::string& path);
  void note_reported(std::string text) const;
  void save_counters(bool is_forced);

  const std::string node_;
  const std::string counters_file_;
  // By position in the file:
  std::vector<std::string> names_;
  std::vector<answers::AnswerSink> configs_;
  std::vector<std::string> ids_;                   // as SinkStatus::id
  std::unique_ptr<answers::FilterState> changes_;  // of the tasks' filters; null without sinks
  mutable std::mutex mutex_;
  std::multiset<std::string> publishing_;    // guarded by mutex_; tasks
  std::map<std::string, Counters> carried_;  // guarded by mutex_; by id: what the outlet has not counted
  std::map<std::string, Counters> absent_;   // by id: of sinks that are not configured now; constant after open()
  mutable std::mutex report_mutex_;          // keeps reports in order
  mutable std::string reported_;             // guarded by report_mutex_
  // Of tick() and close():
  std::string saved_;
  std::uint64_t saved_lost_ = 0;
  SteadyTime saved_at_ = std::chrono::steady_clock::now();
  LogLimit loss_log_;  // guarded by mutex_
  std::unique_ptr<EventPublisher> publisher_;
};

}  // namespace tideline::streams
