// AnswerTeller: tells the places that a fleet's tasks name of their answers (docs/formats/events.md), and who looks on.
// Thread-safe; never waits for a place.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/load/load.h"
#include "net/client/client.h"
#include "planning/fleet/fleet.h"
#include "runtime/events/event_teller.h"

namespace tideline::fleet {

using answers::SinkStatus;

// Somebody who looks at some of the answers, whether or not a task says where they go. Called by many threads at once.
class AnswerWatcher {
 public:
  virtual ~AnswerWatcher() = default;
  // Asked for every answer, and so at once; only what is wanted becomes an event.
  virtual bool wants(const std::string& task, const std::string& source) = 0;
  virtual void see(answers::Event event) = 0;
};

class AnswerTeller {
 public:
  // `store`: see Outlet::open().
  // `is_same_file`: the fleet file is known to be unchanged since the last start.
  static Result<std::shared_ptr<AnswerTeller>> open(const Fleet& fleet, const std::string& store,
                                                    std::shared_ptr<AnswerWatcher> watcher = nullptr, bool is_same_file = false);

  // `taken_ms`: when the camera took the picture, since 1970; 0: `latency` ago. `id`: the event's, when it has one already.
  // `has_picture`: false when `inputs` hold only the header of the frame.
  void tell(const FleetTask& task, std::size_t source, const LoadedModel& loaded, const std::vector<Tensor>& inputs,
            const RunAnswer& answer, std::uint64_t number, Millis latency, std::int64_t taken_ms = 0, const std::string& id = "",
            std::vector<AnswerSeen::Missing> missing = {}, bool has_picture = true);

  // One entry for each sink, then one for each orphan spool.
  std::vector<SinkStatus> sink_statuses() const { return teller_->sink_statuses(); }
  // A sequence number that covers every tell() that has returned.
  std::uint64_t published() const { return teller_->published(); }
  // For every sink, all events up to this sequence number are delivered, committed to a spool, filtered out or counted as lost.
  // An upstream copy may be released once secured() reaches the published() that was read after its tell(). Never blocks.
  std::uint64_t secured() const { return teller_->secured(); }

  // As those of EventTeller.
  std::vector<std::string> take_news() { return teller_->take_news(); }
  std::vector<std::string> finish() const { return teller_->finish(); }

 private:
  AnswerTeller() = default;
  std::vector<std::string> nodes_;  // of the cluster, by index
  std::unique_ptr<EventTeller> teller_;
  std::shared_ptr<AnswerWatcher> watcher_;  // null: nobody looks on
};

}  // namespace tideline::fleet
