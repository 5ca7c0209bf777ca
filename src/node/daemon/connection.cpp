#include "node/daemon/connection.h"
#include "core/base/refusals.h"

#include <algorithm>
#include <optional>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/keyed_log_limit.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/host.h"
#include "core/version/version.h"
#include "net/trust/names.h"
#include "node/daemon/coding.h"
#include "node/daemon/host_health.h"

namespace tideline {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds kFarewell{200};

std::string without_port(const std::string& peer) { return peer.substr(0, peer.rfind(':')); }

std::string name_or_empty(const trust::Identity* identity) { return identity != nullptr ? identity->name : std::string(); }

}  // namespace

NodeConnection::NodeConnection(NodeCore& core, std::unique_ptr<Connection> connection)
    : core_(core),
      channel_(std::move(connection)),
      address_(without_port(channel_.connection().peer())),
      peer_name_(name_or_empty(channel_.connection().identity())),
      heard_at_(Clock::now()) {}

Status NodeConnection::admit_identity() {
  const trust::Identity* const peer = channel_.connection().identity();
  // A node's connection counts for the originator that its HELLO names.
  if (peer == nullptr || peer->role == trust::Role::kNode) return {};
  TIDELINE_CHECK_OK(may_connect(*peer));
  TIDELINE_TRY(quota_, core_.connection_quota.reserve(as_known_to(core_.options, {peer->name, peer->role})));
  return {};
}

void NodeConnection::refuse_instead(Error error) {
  refusal_ = std::move(error);
  quota_.reset();
}

SteadyTime NodeConnection::silent_since() const {
  if (refusal_ || has_hired_) return kNoDeadline;
  {
    const std::lock_guard lock(caller_mutex_);
    if ((caller_ && caller_->beats()) || (upstream_ && upstream_->busy())) return kNoDeadline;
  }
  const SteadyTime since = heard_at_.load(std::memory_order_relaxed);
  return Clock::now() - since < core_.options.silence ? kNoDeadline : since;
}

void NodeConnection::notice_end() {
  std::shared_ptr<Upstream> upstream;
  {
    const std::lock_guard lock(caller_mutex_);
    upstream = upstream_;
  }
  if (upstream && upstream->busy() && channel_.connection().ended()) upstream->caller().cancel_all(upstream.get());
}

void NodeConnection::say_goodbye() {
  if (!is_control_.load()) return;
  const std::lock_guard lock(send_mutex_);
  (void)channel_.send(0, wire::Goodbye{"the node is shutting down"}, deadline_in(kFarewell));
}

void NodeConnection::leave_sessions() {
  while (!sessions_.empty()) guarded("ending a session", [&] { detach(sessions_.begin()->first); });
  if (is_control_ || !caller_) return;
  caller_->leave(channel_, hello_.kind);
  if (!upstream_) return;
  guarded("cancelling requests", [&] { caller_->cancel_all(upstream_.get()); });
  upstream_->close();
}

NodeConnection::Outcome NodeConnection::serve() {
  try {
    if (const Status greeted = caller_ ? Status() : greet(); !greeted) {
      static KeyedLogLimit refusals;
      refusals.log(greeted.error().message, LogLevel::kInfo,
                   fmt::format("refused {}: {}", channel_.connection().peer(), greeted.error().message));
    } else {
      if (is_control_)
        serve_control();
      else if (serve_data() == Outcome::kIdle)
        return Outcome::kIdle;
      // An ERROR that ended the connection must arrive before the end of the stream does.
      if (!core_.stopping) channel_.connection().finish(deadline_in(kFarewell));
    }
  } catch (const std::exception& error) {
    log(LogLevel::kError, fmt::format("connection {} ended: {}", channel_.connection().peer(), error.what()));
  }
  batch_.clear();
  guarded("closing a connection", [&] { leave_sessions(); });
  channel_.shutdown();
  relayed_.clear();
  quota_.reset();
  hired_.reset();
  private_.reset();
  // What only this connection kept goes outside the lock: it may close others.
  std::shared_ptr<Caller> last;
  std::shared_ptr<Upstream> requests;
  const std::lock_guard lock(caller_mutex_);
  last.swap(caller_);
  requests.swap(upstream_);
  return Outcome::kEnded;
}

Result<std::shared_ptr<Caller>> NodeConnection::join_caller() {
  if (core_.draining) return draining_error();
  const trust::Identity* const peer = channel_.connection().identity();
  TIDELINE_TRY(const Principal claimed, principal_of(peer, hello_));
  const Principal principal = as_known_to(core_.options, claimed);
  source_access_ = may_use_sources(core_.options, peer, hello_, principal);
  if (!quota_) {
    TIDELINE_TRY(quota_, core_.connection_quota.reserve(principal));
  }
  // Sessions and the check for routing loops tell apart the nodes that share a certificate by the names that they claim.
  if (peer != nullptr && !trust::is_shared(*peer)) hello_.name = peer_name_;
  return core_.callers.join(hello_, principal);
}

Status NodeConnection::greet() {
  const SteadyTime deadline = deadline_in(refusal_ ? limits::kHandshakeTimeout / 5 : limits::kHandshakeTimeout);
  TIDELINE_TRY(hello_, channel_.await_hello(deadline));
  heard(std::chrono::steady_clock::now());
  wire::Hello ours{.name = core_.options.name};
  const trust::Identity* const peer = channel_.connection().identity();
  const bool is_site = peer != nullptr && peer->role == trust::Role::kSite;
  if (core_.options.streams != nullptr && !is_site) ours.capabilities |= wire::kCapStreams;
  if (core_.options.is_dealer) ours.capabilities |= wire::kCapDealer;
  if (refusal_) return channel_.welcome(ours, hello_, &*refusal_, deadline_in(kFarewell));
  auto caller = join_caller();
  if (!caller) return channel_.welcome(ours, hello_, &caller.error(), deadline);
  // Before the peer hears that it is in: what ends its other connections ends this one too.
  if (hello_.kind == wire::ConnectionKind::kControl) {
    add_session(*caller, nullptr);
    *caller = std::make_shared<Caller>(SessionOrigin{{}, (*caller)->principal()}, hello_.role, hello_.name);
  }
  (*caller)->join(channel_, hello_.kind);
  channel_.connection().rely_on_heartbeats();
  channel_.send_compact_frames();
  if (const Status welcomed = channel_.welcome(ours, hello_, nullptr, deadline); !welcomed) {
    (*caller)->leave(channel_, hello_.kind);
    return welcomed;
  }
  is_control_ = hello_.kind == wire::ConnectionKind::kControl;
  {
    const std::lock_guard lock(caller_mutex_);
    caller_ = std::move(*caller);
    if (!is_control_) upstream_ = std::make_shared<Upstream>(core_, caller_, channel_, source_access_);
  }
  if (upstream_) upstream_->open();
  return {};
}

Status NodeConnection::send_with(const std::function<Status(Channel&)>& write) {
  if (!upstream_) {
    const std::lock_guard lock(send_mutex_);
    return write(channel_);
  }
  // In turn with the answers of requests; this thread waits for its own.
  struct Turn {
    std::mutex mutex;
    std::condition_variable changed;
    std::optional<Status> result;  // guarded by mutex
    void set(Status status) {
      const std::lock_guard lock(mutex);
      result = std::move(status);
      changed.notify_all();
    }
  };
  class Direct final : public Outgoing {
   public:
    Direct(const std::function<Status(Channel&)>& write, std::shared_ptr<Turn> turn) : write_(write), turn_(std::move(turn)) {}
    Status write(Channel& channel) override {
      Status sent = write_(channel);
      turn_->set(sent);
      // What may not be sent was not, and the connection goes on.
      return !sent && sent.error().code == ErrorCode::kInvalidArgument ? Status() : sent;
    }
    void dropped(const Error& error) override { turn_->set(error); }

   private:
    const std::function<Status(Channel&)>& write_;  // of the thread that waits
    const std::shared_ptr<Turn> turn_;
  };
  const auto turn = std::make_shared<Turn>();
  upstream_->outbox().post(std::make_unique<Direct>(write, turn));
  std::unique_lock lock(turn->mutex);
  turn->changed.wait(lock, [&] { return turn->result.has_value(); });
  return *turn->result;
}

Status NodeConnection::refuse(std::uint64_t request_id, const Error& error) {
  if (error.code == ErrorCode::kOverloaded) ++core_.shortages;
  channel_.cork(false);
  return send(request_id, wire::to_message(error, core_.options.name), {}, deadline_in(limits::kTransferTimeout));
}

Status NodeConnection::refuse(const Frame& frame, const Error& error) {
  if (channel_.owes_payload()) TIDELINE_CHECK_OK(channel_.skip_payload(frame, transfer_deadline(frame.header.payload_bytes)));
  return refuse(frame.header.request_id, error);
}

wire::NodeStatus NodeConnection::status() const {
  wire::NodeStatus status;
  status.name = core_.options.name;
  status.version = version();
  status.engine = core_.engine.version();
  status.slowdown = core_.options.slowdown;
  status.is_optimised = is_optimised_build();
  status.threads = static_cast<std::uint32_t>(core_.engine.threads());
  status.uptime_ms = nanoseconds(Clock::now() - core_.started_at) / 1'000'000;
  status.memory_bytes = resident_bytes();
  status.memory_limit_bytes = core_.options.memory_bytes;
  status.draining = core_.draining;
  status.load_ppm = static_cast<std::uint32_t>(1e6 * std::clamp(core_.slot.load(), 0.0, 1.0));
  if (core_.options.memory) status.memory_max_bytes = core_.options.memory->limit();
  status.workers = static_cast<std::uint32_t>(core_.options.workers);
  status.reserved_ppm = core_.shares.reserved_ppm();
  add_health(core_.options, status);
  // A site learns what its plans need. The counters would tell it what the others do.
  if (caller_ && caller_->principal().role == trust::Role::kSite) return status;
  status.connections = core_.connections;
  status.segments_stored = static_cast<std::uint32_t>(core_.store->count());
  status.segments_loaded = static_cast<std::uint32_t>(core_.segments.count());
  status.requests_done = core_.requests_done;
  status.requests_failed = core_.requests_failed;
  status.requests_running = core_.requests_running;
  status.segments_dropped = core_.segments.dropped();
  status.segments_reloaded = core_.segments.reloaded();
  if (core_.options.streams != nullptr) {
    NodeStreams::Figures figures = core_.options.streams->figures();
    status.streams = figures.streams;
    if (figures.streams > 0) status.cameras_away = std::move(figures.away);
  }
  return status;
}

}  // namespace tideline
