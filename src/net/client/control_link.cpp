#include "net/client/control_link.h"

#include <algorithm>
#include <system_error>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/platform/thread_pool.h"
#include "net/transport/idle_sockets.h"
#include "net/wire/idle_heartbeat.h"

namespace tideline {
namespace {

using SessionAction = wire::SessionControl::Action;

// A control connection that cannot take one small frame for so long is dead.
constexpr std::chrono::seconds kControlFrameTimeout{1};
// TLS checks the peer's certificate at each receive.
constexpr std::chrono::seconds kControlReceiveTimeout{1};
// A node that floods its connection must not suspend its own supervision. The next tick reads on.
constexpr int kControlFramesAtOnce = 1024;

Error unanswered(const Patience& patience) {
  if (patience.cancelled()) return {ErrorCode::kCancelled, "interrupted"};
  return {ErrorCode::kDeadlineExceeded, "it did not respond before the deadline"};
}

}  // namespace

struct ControlThreads {
  // It grows while a job waits, so a link that is stuck delays no other.
  ThreadPool pool;
  std::unique_ptr<IdleSockets> sockets;  // null for lack of descriptors or threads
};

struct ControlLink::Handle {
  explicit Handle(ControlLink* owner) : link(owner) {}
  Mutex mutex;
  ControlLink* link TIDELINE_GUARDED_BY(mutex);  // null once it is destroyed
};

ControlLink::ControlLink(std::unique_ptr<Channel> channel, std::uint64_t capabilities, std::shared_ptr<ControlThreads> threads)
    : channel_(std::move(channel)),
      capabilities_(capabilities),
      threads_(std::move(threads)),
      handle_(std::make_shared<Handle>(this)),
      has_own_reader_(!threads_->sockets || channel_->connection().descriptor() < 0) {}

Result<std::shared_ptr<ControlLink>> ControlLink::start(std::unique_ptr<Channel> channel, std::uint64_t capabilities,
                                                        Session& first, std::shared_ptr<ControlThreads> threads) {
  std::shared_ptr<ControlLink> link(new ControlLink(std::move(channel), capabilities, std::move(threads)));
  {
    const MutexLock lock(link->mutex_);
    link->sessions_.insert(&first);
  }
  const Error no_thread{ErrorCode::kOverloaded, "cannot start a heartbeat thread"};
  if (!link->threads_->pool.post(link->job_of(&ControlLink::tick))) return no_thread;
  if (!link->has_own_reader_) {
    if (!link->await_input()) return no_thread;
    return link;
  }
  try {
    link->reader_ = std::thread([raw = link.get()] {
      guarded("supervising a node", [&] {
        while (!raw->ended_.cancelled() && raw->read_frames(kControlReceiveTimeout)) continue;
      });
      raw->end();
    });
  } catch (const std::system_error&) {
    return no_thread;
  }
  return link;
}

ControlLink::~ControlLink() {
  end();
  if (reader_.joinable()) reader_.join();
  const MutexLock lock(handle_->mutex);
  handle_->link = nullptr;
  if (!has_own_reader_) threads_->sockets->remove(channel_->connection().descriptor());
}

std::function<void()> ControlLink::job_of(Step step) const {
  return [handle = handle_, step] {
    const MutexLock lock(handle->mutex);
    ControlLink* const link = handle->link;
    if (link == nullptr || link->ended_.cancelled()) return;
    bool goes_on = false;
    guarded("supervising a node", [&] { goes_on = (link->*step)(); });
    if (!goes_on) link->end();
  };
}

void ControlLink::end() {
  ended_.cancel();
  channel_->shutdown();
  const MutexLock lock(mutex_);
  for (Session* session : sessions_) session->on_lost();
  sessions_.clear();
  stalled_.cancel();
  replied_.notify_all();
}

CancelToken ControlLink::stalled() {
  const MutexLock lock(mutex_);
  return stalled_;
}

template <class Message>
void ControlLink::send(std::uint64_t id, const Message& message) {
  const MutexLock lock(send_mutex_);
  bool is_sent = false;
  guarded("sending a control message",
          [&] { is_sent = static_cast<bool>(channel_->send(id, message, deadline_in(kControlFrameTimeout))); });
  if (!is_sent) channel_->shutdown();
}

template <class Message>
std::optional<Status> ControlLink::ask(const Message& message, const Patience& patience) {
  const SteadyTime deadline = std::min(patience.deadline, deadline_in(limits::kTransferTimeout));
  const auto woken = patience.cancel->watch([this] {
    const MutexLock lock(mutex_);
    replied_.notify_all();
  });
  begin_wait();
  const Peer::Waiting waiting(this);
  MutexLock lock(mutex_);
  const std::uint64_t id = ++last_id_;
  const auto awaited = replies_.try_emplace(id).first;
  lock.unlock();
  send(id, message);
  lock.lock();
  while (!awaited->second && !stalled_.cancelled() && !patience.cancelled() && replied_.wait_until(lock, deadline)) continue;
  if (!awaited->second) check();
  return std::move(replies_.extract(awaited).mapped());
}

Status ControlLink::attach(Session& session, const Patience& patience) {
  // Allocated first: once the node has accepted, nothing may throw.
  std::set<Session*> added{&session};
  std::optional<Status> reply = ask(wire::SessionControl{SessionAction::kAttach, session.id()}, patience);
  MutexLock lock(mutex_);
  if (ended_.cancelled()) return Error{ErrorCode::kDisconnected, "it stopped responding"};
  if (reply && *reply) sessions_.merge(added);
  if (reply) return std::move(*reply);
  lock.unlock();
  send(0, wire::SessionControl{SessionAction::kDetach, session.id()});
  return unanswered(patience);
}

Status ControlLink::reserve(const wire::Reserve& request, const Patience& patience) {
  // An invalid share must not end the link of all sessions.
  std::vector<std::byte> meta;
  TIDELINE_CHECK_OK(wire::encode(request, meta));
  if (std::optional<Status> reply = ask(request, patience)) return std::move(*reply);
  return ended_.cancelled() ? Error{ErrorCode::kDisconnected, "it stopped responding"} : unanswered(patience);
}

void ControlLink::detach(Session& session) {
  {
    const MutexLock lock(mutex_);
    if (sessions_.erase(&session) == 0) return;
  }
  send(0, wire::SessionControl{SessionAction::kDetach, session.id()});
}

void ControlLink::cancel(const wire::SessionId& session, std::uint64_t request_id) {
  send(request_id, wire::SessionControl{SessionAction::kCancel, session});
  // Requests that are all cancelled early would otherwise hide a frozen node.
  check();
}

void ControlLink::begin_wait() {
  if (waiting_++ == 0) waiting_since_ = std::chrono::steady_clock::now();
}

bool ControlLink::await_input() {
  return threads_->sockets->add(channel_->connection().descriptor(),
                                [&pool = threads_->pool, job = job_of(&ControlLink::on_input)] {
                                  bool is_posted = false;
                                  guarded("supervising a node", [&] { is_posted = pool.post(job); });
                                  if (!is_posted) job();
                                });
}

bool ControlLink::read_frames(Nanos wait) {
  for (int count = 0; count < kControlFramesAtOnce; ++count) {
    const auto frame = channel_->receive(deadline_in(wait));
    if (!frame) return frame.error().code == ErrorCode::kDeadlineExceeded;
    if (!take_frame(*frame)) return false;
  }
  return true;
}

bool ControlLink::take_frame(const Frame& frame) {
  const auto pong = decode<wire::Pong>(frame);
  if (!channel_->skip_payload(frame, deadline_in(kControlFrameTimeout))) return false;
  const std::uint64_t id = frame.header.request_id;
  if (frame.header.type == wire::FrameType::kGoodbye) return true;
  if (!pong && (frame.header.type != wire::FrameType::kError || id == 0)) return false;
  MutexLock lock(mutex_);
  if (id == 0) {
    // The node asks whether this process is still there, and counts from the acknowledgement of its question. A reply at once
    // travels with that; a later one may wait behind what has entered the link's queue meanwhile.
    const std::uint64_t reply = ++last_id_;
    lock.unlock();
    send(reply, wire::Ping{});
    return true;
  }
  if (heartbeat_ && heartbeat_->id == id) {
    heartbeat_.reset();
    if (stalled_.cancelled() && !ended_.cancelled()) stalled_ = CancelToken();
    return pong.has_value();
  }
  if (const auto awaited = replies_.find(id); awaited != replies_.end()) {
    awaited->second = pong ? Status() : Status(pong.error());
    replied_.notify_all();
  }
  return true;
}

bool ControlLink::tick() {
  const auto again_in = [this](Nanos pause) { return threads_->pool.post(job_of(&ControlLink::tick), deadline_in(pause)); };
  // Also without input, so that TLS notices a revocation.
  if (!has_own_reader_ && !read_frames(Nanos(0))) return false;
  MutexLock lock(mutex_);
  if (heartbeat_) return check_heartbeat() && again_in(limits::kHeartbeatPeriod);
  const SteadyTime now = std::chrono::steady_clock::now();
  for (Session* session : sessions_) session->on_tick(now);
  if (std::ranges::any_of(sessions_, &Session::is_in_use)) used_at_ = now;
  const bool is_resting =
      last_heartbeat_at_ && now - *last_heartbeat_at_ < wire::idle_heartbeat_period(*last_heartbeat_at_ - used_at_);
  // A response that comes within one period needs no heartbeat.
  const Nanos pause = limits::kHeartbeatPeriod - (waiting_ > 0 ? now - waiting_since_.load() : Nanos(0));
  if (!is_check_due_.exchange(false) && is_resting && pause > Nanos(0)) return again_in(pause);
  const std::uint64_t id = ++last_id_;
  last_heartbeat_at_ = now;
  heartbeat_.emplace(Heartbeat{id, Silence(channel_->connection(), limits::kHeartbeatPeriod, limits::kHeartbeatsMissedMax, 0)});
  (void)has_progressed(heartbeat_->traffic);
  lock.unlock();
  send(id, wire::Ping{});
  return again_in(limits::kHeartbeatPeriod);
}

bool ControlLink::check_heartbeat() {
  heartbeat_->progress += has_progressed(heartbeat_->traffic) ? 1 : 0;
  if (ended_.cancelled() || heartbeat_->silence.is_over(heartbeat_->progress)) return false;
  if (heartbeat_->silence.has_lasted(limits::kConnectTimeout)) {
    stalled_.cancel();
    replied_.notify_all();
  } else if (stalled_.cancelled()) {
    stalled_ = CancelToken();
  }
  return true;
}

bool ControlLink::has_progressed(TrafficByConnection& last) {
  const auto traffic_of = [](const Connection& connection) {
    const ConnectionCounters counters = connection.counters();
    const PathState path = connection.path_state();
    const std::uint64_t acknowledged = connection.arrived_bytes();
    return Traffic{counters.received_bytes, acknowledged, acknowledged < counters.sent_bytes,
                   path.packets_in - path.data_packets_in};
  };
  const bool is_heartbeat_queued = traffic_of(channel_->connection()).has_backlog;
  TrafficByConnection present;
  for (Session* session : sessions_)
    session->visit_connections([&](const Connection& connection) { present[&connection] = traffic_of(connection); });
  const bool has_moved = std::ranges::any_of(present, [&](const auto& entry) {
    const Traffic &now = entry.second, &before = last[entry.first];
    // The host of a frozen node acknowledges new requests too, so those count only while the link is the bottleneck.
    const bool is_link_full = is_heartbeat_queued || (before.has_backlog && now.has_backlog);
    // A deep queue makes TCP retransmit, and the acknowledgements of such duplicates advance nothing.
    return now.received != before.received || (is_link_full && now.acknowledged != before.acknowledged) ||
           (is_heartbeat_queued && now.empty_packets != before.empty_packets);
  });
  last = std::move(present);
  return has_moved;
}

std::shared_ptr<ControlThreads> ControlLinks::threads() {
  const MutexLock lock(mutex_);
  if (auto running = threads_.lock()) return running;
  const auto made = std::make_shared<ControlThreads>();
  guarded("watching control connections", [&] {
    if (auto sockets = IdleSockets::start()) made->sockets = std::move(*sockets);
  });
  threads_ = made;
  return made;
}

std::shared_ptr<ControlLink> ControlLinks::find_or_add(const PeerOptions& options, std::shared_ptr<ControlLink> offered) {
  const std::string key = fmt::format("{}\n{}\n{}\n{}\n{}", to_string(options.address), options.peer_name, options.own_name,
                                      static_cast<int>(options.role), options.on_behalf_of);
  std::shared_ptr<ControlLink> known;  // may be the last owner, so it is released after the lock
  const MutexLock lock(mutex_);
  std::erase_if(links_, [](const auto& entry) { return entry.second.expired(); });
  known = links_[key].lock();
  if (known && !known->has_ended()) return known;
  links_[key] = offered;
  return offered;
}

}  // namespace tideline
