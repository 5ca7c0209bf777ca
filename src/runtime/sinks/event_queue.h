// EventQueue: the undelivered events of one sink, in order. Thread-safe for many publishers and one consumer; none of them ever
// waits for the disk.
//
// An event starts in memory. If it is still there after a moment, a thread of the queue commits it to the spool, so a healthy
// sink causes no disk writes. While the spool cannot be written, events stay in memory and are delivered from there.
//
//   oldest  [ loaded: spooled, and read ahead ] [ unloaded: only in the spool ] [ memory: not spooled ]  newest
//
// The consumer can hold a task, so that the others pass it. Its spooled events then leave that sequence for one of their own,
// with a loaded and an unloaded part. They keep their rows in the spool, so a hold is not stored.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "core/base/backoff.h"
#include "core/base/units.h"
#include "runtime/sinks/event.h"
#include "runtime/sinks/sink_health.h"
#include "runtime/sinks/spool.h"

namespace tideline::answers {

// The spool is limited by its disk alone (core/platform/disk_room.h).
struct QueueLimits {
  // Of events that are not spooled. Past it the oldest are dropped and counted as lost, except for those that are being sent.
  std::uint64_t memory_bytes = 64'000'000;
  // Of spooled events that are also in memory. A spool stores no pictures, so later events lose theirs.
  std::uint64_t loaded_bytes = 32'000'000;
};

class EventQueue {
 public:
  // The most that peek() returns.
  static constexpr std::size_t kBatchMax = 512;

  class Entry {
   public:
    explicit Entry(Event queued) : event(std::move(queued)) {}
    const Event event;
    // For the consumer alone:
    int suspect_failures = 0;
    bool is_overtaken = false;  // a later event of its task was accepted while this one kept failing

   private:
    friend class EventQueue;
    // Guarded by the queue's mutex:
    std::uint64_t sequence_ = 0;   // 0 once it has been spooled
    std::uint64_t pushed_as_ = 0;  // its sequence number, also once spooled; 0: it is from an earlier queue
    std::int64_t row_ = 0;         // 0 while it is in memory only
    std::uint64_t bytes_ = 0;      // charged to the memory limit
    SteadyTime queued_at_;
    bool is_peeked_ = false;
    bool is_committing_ = false;
    bool is_removed_ = false;
  };
  using Entries = std::vector<std::shared_ptr<Entry>>;

  // Takes over the events in the spool at `spool_path`; empty: there is no spool. Losses and spool errors go to `health`, which
  // must outlive the queue. Throws std::system_error when the system has no thread.
  // `with_pictures`: from spooled_with_pictures() of the previous queue of that spool.
  EventQueue(std::string spool_path, QueueLimits limits, SinkHealth& health, const std::vector<Event>& with_pictures = {});
  ~EventQueue();
  EventQueue(const EventQueue&) = delete;
  EventQueue& operator=(const EventQueue&) = delete;

  // `sequence` rises from call to call, and is above 0.
  void push(Event event, std::uint64_t sequence);
  // The oldest events of the tasks that are not held; they stay queued. Waits up to `timeout` for the first, or until wake().
  Entries peek(std::chrono::milliseconds timeout);
  void wake();
  // Of events that peek() or peek_held() has returned.
  void remove(const Entries& entries);

  void hold(const std::string& task);
  // The oldest events of a held task; none while they are being read.
  Entries peek_held(const std::string& task);
  // Ends the hold, unless spooled events still wait in it.
  bool release(const std::string& task);

  std::uint64_t size() const;
  // Of the events that this task's next one would wait for.
  std::uint64_t backlog_of(const std::string& task) const;
  // Whether a source that can wait should: soon events would be dropped, or `with_pictures` lose their picture.
  bool is_nearly_full(bool with_pictures) const;
  // The lowest sequence number that a crash would lose; nothing if there is none.
  std::optional<std::uint64_t> first_unsecured() const;
  // The sequence number of the oldest of those events, spooled or not; 0 if that is unknown, as for one from an earlier queue;
  // nothing if there is none.
  std::optional<std::uint64_t> first_undelivered(const std::string& task) const;

  // Spools what is left, or counts it as lost. Later events are lost as well. REQUIRES: the consumer has ended.
  // `unspooled`, if given, takes what would be lost.
  void close(std::vector<Event>* unspooled = nullptr);
  // The spooled events whose pictures are in memory.
  std::vector<Event> spooled_with_pictures() const;

 private:
  using Part = std::deque<std::shared_ptr<Entry>>;
  struct Held {
    Part loaded;
    // Only the spool thread changes these. The unloaded events are the task's next rows after the cursor.
    std::uint64_t unloaded = 0;
    std::int64_t cursor = 0;
  };

  Entries batch_of(const Part& loaded, bool has_unloaded, const std::function<bool(const std::string& task)>& is_wanted);
  void load(const std::shared_ptr<Entry>& entry);
  bool has_room(const Held& held) const;
  void read_held();
  std::uint64_t spooled() const;
  void restore_pictures(const std::vector<Event>& events);
  void run();
  void tend(bool is_last);
  Status open_spool();
  Status write(bool is_last);
  void file_committed(const Entries& entries, std::int64_t first_row);
  void read_ahead();
  std::vector<SpooledEvent> salvage_unloaded();
  void replace_spool(const std::optional<Error>& damage);
  void discard_spool();
  void set_unloaded(std::uint64_t count);
  bool needs_read_ahead() const;
  bool has_rows_to_read() const;

  const std::string spool_path_;
  const QueueLimits limits_;
  SinkHealth& health_;

  // Of the spool thread alone:
  std::optional<Spool> spool_;
  bool may_have_backlog_ = false;  // the file exists and has not been opened yet
  bool is_spool_blocked_ = false;  // by a damaged file that cannot be moved
  std::int64_t cursor_ = 0;        // rows after this one are unloaded
  Backoff backoff_{std::chrono::milliseconds(250), std::chrono::seconds(2)};
  SteadyTime retry_at_;
  SteadyTime last_write_;

  mutable std::mutex mutex_;
  // Shared with a BatchScope, which may outlive the queue.
  const std::shared_ptr<std::condition_variable> consumer_wakes_ = std::make_shared<std::condition_variable>();
  std::condition_variable spooler_wakes_;
  // Guarded by mutex_:
  Part loaded_;
  std::uint64_t unloaded_ = 0;
  std::deque<std::uint64_t> unloaded_sequences_;  // of the newest unloaded events; those before are from an earlier queue
  std::map<std::string, Held> held_;              // by task
  Part memory_;
  std::uint64_t memory_bytes_ = 0;
  std::vector<std::int64_t> removed_rows_;  // still to be deleted from the spool
  std::optional<std::uint64_t> first_abandoned_;
  bool is_woken_ = false;
  bool is_closed_ = false;

  std::thread thread_;
};

}  // namespace tideline::answers
