// QueueFeed: a feed whose frames all count: windows of readings or sound, and arrays. They wait in order in a bounded queue, and
// the drop rule says what happens when that is full. Thread-safe.
//
// A producer derives from it, pushes from a thread of its own, and joins that thread in its destructor.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "core/base/backoff.h"
#include "core/endpoints/source_health.h"
#include "runtime/pipeline/frame_feed.h"
#include "runtime/pipeline/stream.h"

namespace tideline {

struct QueueFeedOptions {
  DropRule drop = DropRule::kNone;
  std::size_t waiting_max = 8;  // frames that wait before the rule applies
  // With DropRule::kNone, push() blocks while the queue is full (a file, a command). Otherwise (a broker, a microphone) the queue
  // grows to kQueueFeedBytesMax, and then its oldest frame is dropped.
  bool can_block = false;
  // A task takes the frames at its rate, and not as soon as they arrive: for files.
  bool is_paced = false;
  Nanos gap_max = camera::kDefaultTimeout;  // without a frame or alive() for this long, the feed is away
  std::string silence = {};                 // ... and this is why, unless another reason is known
};

inline constexpr Bytes kQueueFeedBytesMax = 64 << 20;

// The `waiting_max` of a task: a burst of half a minute's frames loses nothing.
std::size_t backlog_for(double rate_hz);

enum class QueueRoom : std::uint8_t { kNow, kLater, kNever };

inline constexpr std::uint64_t kAllSecured = std::numeric_limits<std::uint64_t>::max();

// Frames are numbered from 1. A frame is settled when it is filtered or lost, or when its result is secured.
struct QueuePosition {
  std::uint64_t settled_to = 0;
  std::map<std::uint64_t, std::uint64_t> open = {};  // ranges below that which are not settled: the first number, by the last
  SourceAccount account = {};                        // whatever is not settled counts as queued

  bool is_settled(std::uint64_t number) const;
};

class QueueFeed : public FrameFeed, public std::enable_shared_from_this<QueueFeed> {
 public:
  explicit QueueFeed(QueueFeedOptions options);

  // Sets the frame's kind, and its arrival and time if it has none. False: `cancel` came while it was blocked.
  bool push(FedFrame frame, const CancelToken& cancel);
  // Input that is no usable frame.
  void push_bad(std::string why);
  // Usable input that completes no frame: ends an outage.
  void alive();
  // Unusable input that is counted elsewhere. It becomes the reason if an outage follows.
  void rejected(std::string why);
  // Away from now until the next frame or alive().
  void failed(std::string why);
  // No more frames follow; those that wait are still delivered. `why`: empty for the regular end.
  void end(std::string why = {});
  // One frame of each source may wait, whatever `waiting_max` is.
  void set_sources(std::size_t count);

  bool counts_every_frame() const override { return true; }
  bool is_paced() const override { return is_paced_; }
  // While its task is down, a command's frames fill kQueueFeedBytesMax before it waits, since other tasks may share the command.
  // The next wait() ends that.
  void set_unread();
  // For a new reader, whose results must not overtake those of a stopped one: takes back the frames in flight.
  void recall();
  std::optional<FedFrame> wait(SteadyTime deadline, const CancelToken& cancel) override;
  FrameCounts counts() const override;
  std::uint64_t take_dropped() override;

 protected:
  // From now on a frame stays until its ticket has an outcome, and with `until_secured` until release(). REQUIRES: a shared
  // pointer owns this.
  void issue_tickets(bool until_secured);
  // A frame is not given out while another of its sensor is in flight.
  void send_one_at_a_time();
  void take_options_of(const QueueFeed& other);
  // push() in two steps, for a writer that must not block under its own lock.
  bool wait_for_room(const CancelToken& cancel);
  void push_now(FedFrame frame);
  // For frames of so many bytes. Any drop rule but kNone makes room.
  QueueRoom room_for(std::size_t frames, Bytes frame_bytes) const;
  // Frames that never reached the queue.
  void count_lost(std::uint64_t count);

  // A frame's id is RUN-NUMBER. Empty: frames have none.
  void set_run(std::string run);
  std::string run() const;
  // Settles the answered frames up to that mark, and returns the account of position().
  SourceAccount release(std::uint64_t secured);
  QueuePosition position() const;
  // Visits the frames that are not settled, and returns the next number.
  std::uint64_t each_unsettled(const std::function<void(std::uint64_t number, const FedFrame&)>& visit) const;
  // Continues the account. The frames of `position` are pushed again, or restored, and its settled ones are left out then.
  // REQUIRES: the queue is empty.
  void resume(QueuePosition position, std::uint64_t next);
  void restore_frame(std::uint64_t number, FedFrame frame);
  // No frame enters or leaves any more, and results in flight are discarded.
  void freeze();

 private:
  class Ticket;
  using Frames = std::map<std::uint64_t, FedFrame>;  // by number

  // All with mutex_:
  bool is_lossless() const { return options_.drop == DropRule::kNone && options_.can_block; }
  bool is_full() const;
  bool has_next() const;
  bool has_ended() const { return counts_.ended && waiting_.empty() && in_flight_.empty(); }
  void enqueue(std::uint64_t number, FedFrame frame);
  Frames::node_type pop(Frames::iterator frame);
  void give_back(std::uint64_t number);
  void settle(std::uint64_t number) { settled_to_ = std::max(settled_to_, number); }
  void release_oldest();
  SourceAccount settled_account() const;

  const bool is_paced_;
  mutable std::mutex mutex_;
  std::condition_variable_any changed_;
  // Guarded by mutex_:
  QueueFeedOptions options_;
  Frames waiting_;
  Bytes waiting_bytes_ = 0;
  Frames in_flight_;
  std::uint64_t recalls_ = 0;  // each makes the earlier tickets void
  struct Unsecured {
    std::uint64_t mark = 0;
    Frames::node_type frame;
  };
  std::deque<Unsecured> unsecured_;  // answered
  Bytes unsecured_bytes_ = 0;
  std::uint64_t next_ = 1;
  std::uint64_t settled_to_ = 0;
  QueuePosition resumed_;
  std::string run_;
  bool has_tickets_ = false;
  bool waits_until_secured_ = false;
  bool is_serial_ = false;
  bool is_unread_ = false;
  bool is_frozen_ = false;
  Backoff backoff_{std::chrono::milliseconds(100), std::chrono::seconds(2)};
  SteadyTime retry_at_;
  std::size_t sources_ = 0;
  FrameCounts counts_;
  SourceAccount account_;  // without `queued`
  std::uint64_t dropped_taken_ = 0;
  std::uint64_t dropped_in_backlog_ = 0;  // since wait() last found the queue empty
  camera::SourceHealth health_;
};

}  // namespace tideline
