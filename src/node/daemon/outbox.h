// Outbox: the sending end of one connection, shared by all who have something to say on it. What can go now goes on the thread
// that brings it, so that a lone request pays for no hand-off; what cannot (somebody is sending, or the other end has granted no
// room yet) waits in order for a thread of the outbox's own. Nobody ever waits in post(). Thread-safe.
//
// Who owns what: an Outgoing belongs to the outbox from post() until written() or dropped() has been called, once, by whichever
// thread. The channel must outlive close().
#pragma once

#include <chrono>
#include <deque>
#include <memory>
#include <optional>
#include <thread>

#include "core/base/mutex.h"
#include "core/base/result.h"
#include "net/transport/channel.h"

namespace tideline {

// One message to be sent.
class Outgoing {
 public:
  virtual ~Outgoing() = default;
  // Sends it. An error ends the connection.
  virtual Status write(Channel& channel) = 0;
  // Instead of write: the connection is gone (kDisconnected), or `over` was true while it waited.
  virtual void dropped(const Error& error) = 0;
  // Nobody waits for it any more: cancelled, or past its deadline. Only asked of what waits.
  virtual std::optional<Error> over(SteadyTime) const { return std::nullopt; }
  // Nothing when it may go now, which it then counts as having done; otherwise when to ask again.
  virtual std::optional<SteadyTime> held_until() { return std::nullopt; }
  // Counted against what the other end has granted; nullopt: needs no room there.
  virtual std::optional<std::uint64_t> bytes_of_credit() const { return std::nullopt; }
};

class Outbox {
 public:
  // With `limited`, only what the other end grants is sent of what needs credit.
  Outbox(Channel& channel, bool limited) : channel_(channel), limited_(limited) {}
  ~Outbox() { close(); }
  Outbox(const Outbox&) = delete;
  Outbox& operator=(const Outbox&) = delete;

  void post(std::unique_ptr<Outgoing> message);
  // More room at the other end: granted, or given back by a message of so many bytes.
  void grant(std::uint32_t requests, std::uint64_t bytes);
  void give_back(std::uint64_t bytes);
  // Returns when fewer than so many messages wait, or it has closed.
  void wait_below(std::size_t messages);
  // Drops what is over by now.
  void expire(SteadyTime now);
  // Drops what waits; nothing is sent any more, and no thread is in write() after it. Not from within write() or dropped().
  void close();
  std::size_t waiting() const;
  // Since when the message that is being sent takes; nothing while none is.
  std::optional<SteadyTime> sending_since() const;

 private:
  bool may_send(const Outgoing& message) const TIDELINE_REQUIRES(mutex_);
  void take_credit(const Outgoing& message) TIDELINE_REQUIRES(mutex_);
  // Releases the mutex while it writes.
  void send(std::unique_ptr<Outgoing> message) TIDELINE_REQUIRES(mutex_);
  void run();
  // Something has changed that somebody may wait for.
  void wake() TIDELINE_REQUIRES(mutex_);

  Channel& channel_;
  const bool limited_;
  mutable Mutex mutex_;
  Condition changed_;
  Condition queued_;  // of the thread alone, so that messages that never wait do not wake it
  std::deque<std::unique_ptr<Outgoing>> queue_ TIDELINE_GUARDED_BY(mutex_);
  std::uint32_t credit_requests_ TIDELINE_GUARDED_BY(mutex_) = 0;
  std::uint64_t credit_bytes_ TIDELINE_GUARDED_BY(mutex_) = 0;
  std::uint64_t granted_bytes_ TIDELINE_GUARDED_BY(mutex_) = 0;  // in all: so much is there when nothing is out
  bool sending_ TIDELINE_GUARDED_BY(mutex_) = false;
  SteadyTime sending_since_ TIDELINE_GUARDED_BY(mutex_){};
  bool closed_ TIDELINE_GUARDED_BY(mutex_) = false;
  std::thread thread_ TIDELINE_GUARDED_BY(mutex_);  // started when something waits; ends when idle
  bool is_running_ TIDELINE_GUARDED_BY(mutex_) = false;
};

}  // namespace tideline
