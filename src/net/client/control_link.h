// ControlLink: a CONTROL connection to a node, with its heartbeat. All sessions that reach the node over one transport and for
// one originator share it. Heartbeats have their full rate only while responses are awaited and none arrives. A node without
// wire::kCapSharedControl gets a link for each session, always at the full rate. Thread-safe; has two threads.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <thread>

#include "core/base/mutex.h"
#include "net/client/peer.h"
#include "net/wire/link_messages.h"

namespace tideline {

class ControlLink {
 public:
  // Called with the link's mutex held, until detach().
  class Session {
   public:
    virtual ~Session() = default;
    virtual const wire::SessionId& id() const = 0;
    virtual void on_lost() = 0;
    // A few times a second.
    virtual void on_tick(SteadyTime now) = 0;
    virtual void visit_connections(const std::function<void(const Connection&)>& visit) = 0;
  };

  // `channel` has been greeted for `first`. `capabilities`: the node's. kOverloaded without threads.
  static Result<std::shared_ptr<ControlLink>> start(std::unique_ptr<Channel> channel, std::uint64_t capabilities, Session& first);
  ~ControlLink();
  ControlLink(const ControlLink&) = delete;
  ControlLink& operator=(const ControlLink&) = delete;

  std::uint64_t capabilities() const { return capabilities_; }
  bool is_shared() const { return (capabilities_ & wire::kCapSharedControl) != 0; }
  bool has_ended() const { return ended_.cancelled() || channel_->connection().ended(); }

  // One round trip. The node refuses what it would refuse in HELLO. REQUIRES: is_shared().
  Status attach(Session& session, const Patience& patience);
  // Ends the session at the node. Does nothing the second time.
  void detach(Session& session);
  void cancel(const wire::SessionId& session, std::uint64_t request_id);

  void begin_wait();
  void end_wait() { --waiting_; }
  // A response has arrived, which saves a heartbeat.
  void has_responded() { waiting_since_ = std::chrono::steady_clock::now(); }
  // Cancelled when the link ends, or has shown no sign of life for limits::kConnectTimeout during a wait. It replaces that
  // timeout, which a working link with a deep queue exceeds.
  CancelToken stalled();
  // Has a heartbeat sent within one period.
  void check() { is_check_due_ = true; }

 private:
  struct Traffic {
    std::uint64_t received = 0;
    std::uint64_t acknowledged = 0;
    bool has_backlog = false;
    std::uint32_t empty_packets = 0;  // received; unlike data, these show that our packets get there
  };
  using TrafficByConnection = std::map<const Connection*, Traffic>;

  ControlLink(std::unique_ptr<Channel> channel, std::uint64_t capabilities)
      : channel_(std::move(channel)), capabilities_(capabilities) {}
  // A failure ends the connection.
  template <class Message>
  void send(std::uint64_t id, const Message& message);
  void read();
  void beat();
  // These two return false when the link has ended, or is to end.
  bool exchange_heartbeat();
  bool sleep_until_due();
  // Whether data connections have shown life since `last`, which is updated.
  bool has_progressed(TrafficByConnection& last) TIDELINE_REQUIRES(mutex_);
  void end();

  const std::unique_ptr<Channel> channel_;
  const std::uint64_t capabilities_;
  const CancelToken ended_;
  std::atomic<std::uint64_t> waiting_{0};
  std::atomic<SteadyTime> waiting_since_{SteadyTime{}};
  std::atomic<bool> is_check_due_{false};
  Mutex send_mutex_;
  Mutex mutex_;
  Condition replied_;
  CancelToken stalled_ TIDELINE_GUARDED_BY(mutex_);  // replaced when the link recovers
  std::set<Session*> sessions_ TIDELINE_GUARDED_BY(mutex_);
  std::map<std::uint64_t, std::optional<Status>> replies_ TIDELINE_GUARDED_BY(mutex_);  // that are awaited, by request id
  std::uint64_t last_id_ TIDELINE_GUARDED_BY(mutex_) = 0;
  std::thread reader_, beater_;
};

// The shared links of one transport. Their sessions own them. Thread-safe.
class ControlLinks {
 public:
  // The working link for these options. If there is none, `offered`, which may be null, becomes it.
  std::shared_ptr<ControlLink> find_or_add(const PeerOptions& options, std::shared_ptr<ControlLink> offered);

 private:
  Mutex mutex_;
  std::map<std::string, std::weak_ptr<ControlLink>> links_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline
