// ControlLink: a CONTROL connection to a node, with its heartbeat. All sessions that reach the node over one transport and for
// one originator share it. Heartbeats have their full rate only while responses are awaited and none arrives.
// Thread-safe.
//
// The links of a transport share a few threads. Only a connection without a descriptor needs a reader of its own.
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
#include "net/transport/silence.h"
#include "net/wire/link_messages.h"

namespace tideline {

struct ControlThreads;

class ControlLink {
 public:
  // Called with the link's mutex held, until detach().
  class Session {
   public:
    virtual ~Session() = default;
    virtual const wire::SessionId& id() const = 0;
    // As in net/wire/idle_heartbeat.h.
    virtual bool is_in_use() const = 0;
    virtual void on_lost() = 0;
    // A few times a second.
    virtual void on_tick(SteadyTime now) = 0;
    virtual void visit_connections(const std::function<void(const Connection&)>& visit) = 0;
  };

  // `channel` has been greeted for `first`. `capabilities`: the node's. kOverloaded without threads.
  static Result<std::shared_ptr<ControlLink>> start(std::unique_ptr<Channel> channel, std::uint64_t capabilities, Session& first,
                                                    std::shared_ptr<ControlThreads> threads);
  ~ControlLink();
  ControlLink(const ControlLink&) = delete;
  ControlLink& operator=(const ControlLink&) = delete;

  std::uint64_t capabilities() const { return capabilities_; }
  bool has_ended() const { return ended_.cancelled() || channel_->connection().ended(); }

  // One round trip. The node refuses what it would refuse in HELLO.
  Status attach(Session& session, const Patience& patience);
  // One round trip.
  Status reserve(const wire::Reserve& request, const Patience& patience);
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

  // One that awaits its reply.
  struct Heartbeat {
    std::uint64_t id = 0;
    Silence silence;
    TrafficByConnection traffic = {};
    std::uint64_t progress = 0;
  };
  // How jobs reach the link, one at a time. It outlives the link.
  struct Handle;
  // Returns false when the link is to end.
  using Step = bool (ControlLink::*)();

  ControlLink(std::unique_ptr<Channel> channel, std::uint64_t capabilities, std::shared_ptr<ControlThreads> threads);
  std::function<void()> job_of(Step step) const;
  // A failure ends the connection.
  template <class Message>
  void send(std::uint64_t id, const Message& message);
  // Sends it, and waits for PONG or ERROR. Nothing: neither has come in time.
  template <class Message>
  std::optional<Status> ask(const Message& message, const Patience& patience);
  // These return false when the link is to end.
  bool read_frames(Nanos wait);
  bool take_frame(const Frame& frame);
  bool await_input();
  bool on_input() { return read_frames(Nanos(0)) && await_input(); }
  bool tick();
  bool check_heartbeat() TIDELINE_REQUIRES(mutex_);
  // Whether data connections have shown life since `last`, which is updated.
  bool has_progressed(TrafficByConnection& last) TIDELINE_REQUIRES(mutex_);
  void end();

  const std::unique_ptr<Channel> channel_;
  const std::uint64_t capabilities_;
  const std::shared_ptr<ControlThreads> threads_;
  const std::shared_ptr<Handle> handle_;
  const bool has_own_reader_;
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
  std::optional<Heartbeat> heartbeat_ TIDELINE_GUARDED_BY(mutex_);
  // The first is due at once: a node closes connections without heartbeats first.
  std::optional<SteadyTime> last_heartbeat_at_ TIDELINE_GUARDED_BY(mutex_);
  SteadyTime used_at_ TIDELINE_GUARDED_BY(mutex_) = std::chrono::steady_clock::now();
  std::thread reader_;
};

// The shared links of one transport. Their sessions own them. Thread-safe.
class ControlLinks {
 public:
  // The working link for these options. If there is none, `offered`, which may be null, becomes it.
  std::shared_ptr<ControlLink> find_or_add(const PeerOptions& options, std::shared_ptr<ControlLink> offered);
  // They end with the last link.
  std::shared_ptr<ControlThreads> threads();

 private:
  Mutex mutex_;
  std::weak_ptr<ControlThreads> threads_ TIDELINE_GUARDED_BY(mutex_);
  std::map<std::string, std::weak_ptr<ControlLink>> links_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline
