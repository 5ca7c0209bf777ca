// Delivery: takes events to one sink, at least once and in each task's order. It owns the queue with its spool, the retries and
// the counters; the sink only sends and classifies replies (sink.h). Thread-safe.
//
// A failure that may lie with the event or its task (Reply::Kind::kSuspect) must neither block the queue for ever nor empty it
// while the destination is at fault. So that task is held and retried by itself, and after several failures its later events are
// sent as probes. Only if the destination accepts one of those, and goes on refusing the first, is the first counted as lost.
// A probe stays queued and is sent again in its turn, so that an older event is never the last one to arrive.
#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "core/base/backoff.h"
#include "core/base/cancel.h"
#include "runtime/sinks/event_queue.h"
#include "runtime/sinks/owed_leaves.h"
#include "runtime/sinks/sink.h"
#include "runtime/sinks/sink_health.h"

namespace tideline::answers {

struct DeliverySettings {
  QueueLimits limits;
  std::chrono::milliseconds first_retry{250};
  std::chrono::milliseconds longest_retry{10'000};
  // At shutdown, queued events are sent for `drain` at most, and only while one is accepted every `drain_idle`. The receiver
  // then has `grace` to finish.
  std::chrono::milliseconds drain{3'000};
  std::chrono::milliseconds drain_idle{3'000};
  std::chrono::milliseconds grace{3'000};
  std::function<bool()> may_send = nullptr;  // these two as in OutletOptions
  std::shared_ptr<OwedLeaves> owed_leaves = nullptr;
  std::string destination = {};  // its key there
};

class Delivery {
 public:
  // `spool_path`: empty for a sink whose events are queued in memory only. `health` must outlive this. Throws std::system_error
  // when the system has no thread. `with_pictures`: see EventQueue.
  Delivery(std::unique_ptr<Sink> sink, std::string spool_path, const DeliverySettings& settings, SinkHealth& health,
           const std::vector<Event>& with_pictures = {});
  ~Delivery();
  Delivery(const Delivery&) = delete;
  Delivery& operator=(const Delivery&) = delete;

  EventQueue& queue() { return queue_; }
  Sink& sink() { return *sink_; }

  // Shutdown has three steps, so that many deliveries share the waiting time. Each implies those before it. From one thread.
  void begin_drain();
  void end_drain();
  // `unspooled`: see EventQueue::close().
  void close(std::vector<Event>* unspooled = nullptr);

 private:
  struct HeldTask {
    Backoff backoff;
    SteadyTime due;
    std::string error;  // empty while it catches up
    std::size_t probes = 0;
  };
  using HeldTasks = std::map<std::string, HeldTask>;

  bool is_fenced() const { return settings_.may_send && !settings_.may_send(); }
  void run();
  Reply step(bool is_draining);
  void hold(const std::string& task, const Reply& failure);
  Reply retry_held(HeldTasks::iterator one);
  std::string held_error() const;
  std::vector<Reply> send(const EventQueue::Entries& entries);
  void note_progress();
  Reply attempt(const EventQueue::Entries& entries);
  bool probe(const EventQueue::Entries& entries, std::size_t& probes);
  // REQUIRES: mutex_ is held.
  SteadyTime drain_deadline() const;
  // False: shutdown leaves no time for it. `was_draining`: before the attempt.
  bool wait_before_retry(const Reply& failure, bool was_draining);

  const DeliverySettings settings_;
  SinkHealth& health_;
  const std::unique_ptr<Sink> sink_;
  EventQueue queue_;
  const CancelToken draining_;
  const CancelToken stopped_;

  // Of the delivery thread alone:
  Backoff backoff_;
  HeldTasks held_;
  SteadyTime rest_until_;       // of all failing tasks
  bool was_held_turn_ = false;  // Held tasks and the others take turns.

  std::mutex mutex_;
  std::condition_variable ended_;
  // Guarded by mutex_:
  SteadyTime drain_began_;
  SteadyTime last_progress_;
  bool has_ended_ = false;

  std::thread thread_;
};

}  // namespace tideline::answers
