#include "node/daemon/node.h"

#include <algorithm>
#include <atomic>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/platform/heap.h"
#include "net/transport/idle_sockets.h"
#include "node/daemon/connection.h"
#include "node/daemon/core.h"

namespace tideline {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds kWatchPeriod{50};
constexpr std::chrono::milliseconds kReapPeriod{500};

}  // namespace

struct NodeServer::Served {
  Served(NodeCore& core, std::unique_ptr<Connection> from) : connection(core, std::move(from)) {}
  NodeConnection connection;
  bool evicted = false;  // guarded by the server's mutex: shut down to make room, not yet gone
  std::atomic<bool> finished{false};
  std::thread thread;
};

NodeServer::NodeServer(std::unique_ptr<NodeCore> core) : core_(std::move(core)) {}

void NodeServer::add_metrics(metrics::Exposition& out) const { add_node_metrics(*core_, out); }

Result<std::unique_ptr<NodeServer>> NodeServer::start(const NodeOptions& options, Transport& transport, Transport& onward,
                                                      Engine& engine) {
  TIDELINE_TRY(auto store,
               SegmentStore::open(options.store_folder, options.store_bytes, real_clock(), options.quotas.store_bytes));
  TIDELINE_TRY(auto answers,
               KeptAnswers::open(options.answers_folder, options.answers_bytes, options.name, options.quotas.results_bytes));
  std::unique_ptr<NodeServer> node(
      new NodeServer(std::make_unique<NodeCore>(options, onward, engine, std::move(store), std::move(answers))));
  TIDELINE_TRY(node->listener_, transport.listen(options.listen));
  TIDELINE_TRY(node->parked_, IdleSockets::start());
  node->accept_thread_ = std::thread([raw = node.get()] { raw->accept_loop(); });
  node->watch_thread_ = std::thread([raw = node.get()] { raw->watch_loop(); });
  return node;
}

NodeServer::~NodeServer() { stop(); }

void NodeServer::stop() {
  core_->stopping = true;
  if (listener_) listener_->shutdown();
  if (accept_thread_.joinable()) accept_thread_.join();
  {
    const MutexLock lock(mutex_);
    watch_stops_ = true;
  }
  watch_changed_.notify_all();
  if (watch_thread_.joinable()) watch_thread_.join();
  core_->measurements.stop();
  // First the next nodes, so that nobody waits for them; then the callers; then what those have left of the next nodes.
  core_->next_nodes.shut_down();
  if (parked_) parked_->stop();
  reap(true);
  core_->next_nodes.stop();
}

void NodeServer::drain(std::chrono::milliseconds patience) {
  core_->draining = true;
  const SteadyTime until = deadline_in(patience);
  {
    const MutexLock lock(mutex_);
    for (const auto& served : served_)
      if (!served->finished) served->connection.say_goodbye();
  }
  {
    MutexLock lock(core_->running_mutex);
    while (core_->requests_running > 0 && core_->running_changed.wait_until(lock, until)) continue;
  }
  stop();
}

BufferPool::Figures NodeServer::buffer_figures() const { return core_->buffers.figures(); }
void NodeServer::fill_idle_buffers(std::byte value) { core_->buffers.fill_idle(value); }

void NodeServer::accept_loop() {
  LogLimit complaints;
  while (!core_->stopping) {
    try {
      auto accepted = listener_->accept(deadline_in(kReapPeriod));
      reap(false);
      if (accepted) {
        admit(std::move(*accepted));
      } else if (accepted.error().code == ErrorCode::kDisconnected) {
        return;
      } else if (accepted.error().code != ErrorCode::kDeadlineExceeded) {
        complaints.log(LogLevel::kWarning, accepted.error().message);
      }
    } catch (const std::exception& error) {
      // No thread or no memory to be had: this caller is refused, the next one may have more luck.
      complaints.log(LogLevel::kWarning, fmt::format("a connection was refused: {}", error.what()));
    }
  }
}

NodeServer::Served* NodeServer::most_silent(const std::string& name, const std::string* address) {
  Served* found = nullptr;
  SteadyTime since = kNoDeadline;
  for (const auto& served : served_) {
    if (served->evicted || served->finished || served->connection.peer_name() != name) continue;
    if (address != nullptr && served->connection.address() != *address) continue;
    const SteadyTime silent = served->connection.silent_since();
    if (silent < since) {
      since = silent;
      found = served.get();
    }
  }
  return found;
}

void NodeServer::admit(std::unique_ptr<Connection> connection) {
  auto served = std::make_unique<Served>(*core_, std::move(connection));
  const MutexLock lock(mutex_);
  const std::string& address = served->connection.address();
  std::size_t here = 0;
  std::size_t from_there = 0;
  std::size_t refusals = 0;
  for (const auto& other : served_) {
    if (other->finished || other->evicted) continue;
    if (other->connection.is_refusal()) {
      ++refusals;
      continue;
    }
    ++here;
    if (other->connection.address() == address) ++from_there;
  }
  const bool share_used = from_there >= core_->options.connections_per_address_max;
  Status admitted = served->connection.admit_identity();
  if (admitted && (share_used || here >= core_->options.connections_max)) {
    if (Served* silent = most_silent(served->connection.peer_name(), share_used ? &address : nullptr)) {
      silent->evicted = true;
      silent->connection.shutdown();
    } else {
      admitted = Error{ErrorCode::kOverloaded, "this node has too many connections; try again later"};
    }
  }
  if (!admitted) {
    if (refusals >= limits::kNodeRefusalsMax) return;
    served->connection.refuse_instead(admitted.error());
  }
  Served& entry = *served_.emplace_back(std::move(served));
  try {
    entry.thread = std::thread([this, &entry] {
      ++core_->connections;
      serve(entry);
    });
  } catch (...) {
    served_.pop_back();
    throw;
  }
}

void NodeServer::serve(Served& entry) {
  while (entry.connection.serve() == NodeConnection::Outcome::kIdle)
    if (parked_->add(entry.connection.descriptor(), [this, &entry] { resume(entry); })) return;
  end_sessions();
  --core_->connections;
  entry.finished = true;
}

void NodeServer::resume(Served& entry) {
  {
    const MutexLock lock(mutex_);
    entry.thread.join();
    if (guarded("resuming a connection", [&] { entry.thread = std::thread([this, &entry] { serve(entry); }); })) return;
  }
  // The caller retries on a new connection.
  entry.connection.shutdown();
  serve(entry);
}

void NodeServer::reap(bool all) {
  std::list<std::unique_ptr<Served>> ended;
  {
    const MutexLock lock(mutex_);
    for (auto it = served_.begin(); it != served_.end();) {
      const auto next = std::next(it);
      if (all) (*it)->connection.shutdown();
      if (all || (*it)->finished) ended.splice(ended.end(), served_, it);
      it = next;
    }
  }
  if (all) core_->callers.cancel_all();
  for (const auto& served : ended) {
    if (served->thread.joinable()) served->thread.join();
    // It was parked.
    if (!served->finished) serve(*served);
  }
}

void NodeServer::end_sessions() {
  try {
    for (const wire::SessionId& session : core_->callers.sweep()) {
      session_ended_ = true;
      core_->store->leave(session);
      core_->answers->leave(session);
    }
  } catch (const std::exception& error) {
    // Their uploads give way all the same when they have been silent for a while.
    log(LogLevel::kWarning, fmt::format("sessions that have ended: {}", error.what()));
  }
}

void NodeServer::watch_loop() {
  SteadyTime next_sweep = deadline_in(kReapPeriod);
  MutexLock lock(mutex_);
  while (!watch_stops_) {
    watch_changed_.wait_until(lock, deadline_in(core_->requests_running > 0 ? kWatchPeriod : kReapPeriod));
    if (core_->requests_running > 0)
      for (const auto& served : served_)
        if (!served->finished) served->connection.notice_end();
    lock.unlock();
    core_->next_nodes.tick(Clock::now());
    lock.lock();
    if (Clock::now() < next_sweep) continue;
    next_sweep = deadline_in(kReapPeriod);
    lock.unlock();
    if (core_->requests_running == 0) core_->buffers.trim();
    core_->private_deals.expire(Clock::now());
    core_->caches.sweep(Clock::now());
    end_sessions();
    // glibc keeps what many threads have freed in their arenas; hundreds of megabytes after large models.
    if (core_->requests_running == 0 && session_ended_.exchange(false)) trim_heap();
    lock.lock();
  }
}

}  // namespace tideline
