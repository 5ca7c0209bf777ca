// Outlet: filters the events of a fleet or a run and hands them to one Delivery for each destination. Entries of the
// configuration that differ only in their filter share a Delivery, and with it a queue, a connection and a status.
//
// Thread-safe. Only open() and close() wait.
//
//   TIDELINE_TRY(auto outlet, Outlet::open(sinks, "fleet.yaml.answers"));
//   outlet->publish(0, event);
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/endpoints/answer_sink.h"
#include "core/series/source_account.h"
#include "runtime/sinks/event.h"
#include "runtime/sinks/route.h"
#include "runtime/sinks/sink_status.h"

namespace tideline::answers {

struct Backlog;
struct Routing;
class OwedLeaves;

struct OutletOptions {
  // A site, as opposed to one run. It publishes PREFIX/status, remembers what `changes` has reported, and shuts down within
  // seconds; a run waits while its sinks make progress.
  bool is_site = false;
  std::string folder;           // the working directory of commands; empty: ours
  std::vector<Route> routes;    // empty: every sink gets every task
  bool is_same_config = false;  // as at the last start; see spool_migration.h
  std::string node = {};        // set where a node publishes: its status is PREFIX/status/NODE, apart from the coordinator's
  // Asked before each send, on the delivery threads. While it returns false, events stay queued. Null: always true.
  std::function<bool()> may_send = nullptr;
  // By task, for Home Assistant; called on the delivery threads. May be null.
  std::function<std::map<std::string, SourceAccount>()> accounts = nullptr;
  // Set in a process whose disk ends with it. The events of a removed sink are then counted as lost, and leave no orphan spool.
  std::shared_ptr<OwedLeaves> owed_leaves = nullptr;
};

// Of the sinks that get one task's events.
struct DeliveryProgress {
  // Every event up to this sequence number has left their queues and spools. Nothing while that is unknown.
  std::optional<std::uint64_t> delivered;
  std::uint64_t backlog = 0;  // events in the longest of the queues
};

class Outlet {
 public:
  // `store`: the prefix of the names of spool files. An error names the sink whose configuration cannot work; an unavailable
  // destination or disk is no error. `backlog`: from hand_over() of the previous Outlet; a success takes its events.
  static Result<std::unique_ptr<Outlet>> open(const std::vector<AnswerSink>& sinks, const std::string& store,
                                              const OutletOptions& options = {}, Backlog* backlog = nullptr);
  // Closes, and logs the news that nobody has taken.
  virtual ~Outlet() = default;

  // The error that open() would return. Touches no spool, no broker, and no file of the sinks that are `open` already.
  static Status check(const std::vector<AnswerSink>& sinks, const std::string& store, const OutletOptions& options,
                      const std::vector<AnswerSink>& open);

  // `sink`: its index in `sinks`.
  virtual void publish(std::size_t sink, Event event) = 0;

  // An event that belongs to no task, for every sink that takes lines, whatever its filter. Its line is sent as it is.
  virtual void publish_to_all(const Event& event) = 0;

  // The name of one of these sinks for which a source that can wait should do so, because its queue is nearly full; else empty.
  virtual std::string awaited_sink(const std::vector<AnswerSink>& sinks) const = 0;

  // A sequence number that covers everything published so far.
  virtual std::uint64_t published() const = 0;
  // Every event up to this sequence number is delivered, spooled, filtered out or counted as lost. It lags by half a second at
  // most, unless a sink and the disk of its spool fail together.
  virtual std::uint64_t secured() const = 0;
  // For a process whose spools end with it. A sink that fails holds back only the tasks that use it.
  virtual DeliveryProgress progress_of(const std::string& task) const = 0;

  // One for each destination, in the order of the configuration, then one for each orphan spool.
  virtual std::vector<SinkStatus> sink_statuses() const = 0;
  // Lines for the log since the last call: errors, recoveries, losses, orphan spools.
  virtual std::vector<std::string> take_news() = 0;

  // Delivers what it can, and spools the rest. Later events are counted as lost. From one thread.
  virtual void close() = 0;
  // The same for an edit: what cannot be spooled is returned, and so are the destinations that stay open because `next` has them
  // too. They leave sink_statuses(). REQUIRES: nothing is published any more.
  virtual Backlog hand_over(const Routing& next) = 0;
};

}  // namespace tideline::answers
