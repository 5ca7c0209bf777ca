// What comes over a CONTROL connection: heartbeats, cancellations, reservations, and the sessions that share it.
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/refusals.h"
#include "net/transport/silence.h"
#include "net/wire/idle_heartbeat.h"
#include "node/daemon/connection.h"

namespace tideline {
namespace {

// So late may a caller's beat be before it is asked whether it is there; when it says nothing then, it is taken for frozen after
// kHeartbeatsMissedMax beats and the one that was due.
constexpr std::chrono::milliseconds kBeatLate = limits::kHeartbeatPeriod * 2;
constexpr int kSilentPeriods = limits::kHeartbeatsMissedMax + 1 - 2;
// Each takes a thread. A session sends one at a time, but may give up waiting for it.
constexpr std::size_t kRelayedPerSessionMax = 4;

}  // namespace

// Of all sessions together.
struct NodeConnection::Activity {
  std::uint64_t arrivals = 0;
  bool has_requests = false;
  bool is_in_use = false;
  bool has_other_connections = false;
};

NodeConnection::Activity NodeConnection::activity() const {
  Activity sum;
  for (const auto& [session, attached] : sessions_) {
    sum.arrivals += attached.caller->arrivals();
    sum.has_requests = sum.has_requests || attached.caller->has_requests();
    sum.is_in_use = sum.is_in_use || attached.caller->is_in_use();
    sum.has_other_connections = sum.has_other_connections || attached.caller->connections() > 1;
  }
  return sum;
}

void NodeConnection::serve_control() {
  std::optional<Silence> silence;
  std::uint64_t arrivals = 0;
  std::uint32_t shortages = core_.shortages;
  while (!core_.stopping) {
    const bool beats = caller_->beats();
    const std::chrono::milliseconds patience = silence ? limits::kHeartbeatPeriod : beats ? kBeatLate : limits::kHandshakeTimeout;
    const auto frame = channel_.receive(deadline_in(patience));
    const Activity active = activity();
    const bool has_received = std::exchange(arrivals, active.arrivals) != active.arrivals;
    if (frame) {
      heard(std::chrono::steady_clock::now());
      silence.reset();
      if (!dispatch(*frame, [&] { return handle_control(*frame); })) return;
      continue;
    }
    if (frame.error().code == ErrorCode::kCorrupt) (void)refuse(0, frame.error());
    if (frame.error().code != ErrorCode::kDeadlineExceeded) return;
    const Nanos silent = std::chrono::steady_clock::now() - heard_at_.load();
    // A caller that has never sent a heartbeat may be a plain program with requests elsewhere.
    if (!beats && active.has_other_connections && silent < core_.options.idle_timeout) continue;
    if (beats && !silence) {
      const Nanos period = active.is_in_use ? wire::kIdleHeartbeatPeriod : wire::kUnusedHeartbeatPeriodMax;
      const bool is_overdue =
          (active.has_requests && !has_received) || shortages != core_.shortages || silent > period + 4 * kBeatLate;
      if (!is_overdue) continue;
      shortages = core_.shortages;
      // Whether the caller's host acknowledges this tells a frozen caller from a full link.
      if (!send(0, wire::Pong{}, {}, deadline_in(limits::kHeartbeatPeriod))) return;
      // An idle caller begins its heartbeat only now.
      silence.emplace(channel_.connection(), limits::kHeartbeatPeriod, 2 * kSilentPeriods, arrivals);
      continue;
    }
    // A heartbeat may wait behind tensors on a slow link.
    if (silence && !silence->is_over(arrivals)) continue;
    log(LogLevel::kInfo,
        fmt::format("client '{}' at {} stopped sending heartbeats", caller_->name(), channel_.connection().peer()));
    return;
  }
}

Status NodeConnection::handle_control(const Frame& frame) {
  const SteadyTime deadline = deadline_in(limits::kTransferTimeout);
  const std::uint64_t id = frame.header.request_id;
  switch (frame.header.type) {
    case wire::FrameType::kPing: {
      const auto ping = decode<wire::Ping>(frame);
      if (!ping) return refuse(frame, ping.error());
      if (frame.header.payload_bytes > 0 || ping->reply_bytes > 0)
        return refuse(frame, Error{ErrorCode::kInvalidArgument,
                                   "a CONTROL connection carries only heartbeats: send bulk data on a DATA connection"});
      caller_->has_beaten();
      for (const auto& [session, attached] : sessions_) attached.caller->has_beaten();
      return send(id, wire::Pong{}, {}, deadline);
    }
    case wire::FrameType::kGetStatus: {
      const auto question = decode<wire::GetStatus>(frame);
      if (!question) return refuse(frame, question.error());
      return send(id, status(), {}, deadline);
    }
    case wire::FrameType::kSession: return handle_session(frame);
    case wire::FrameType::kReserve: return handle_reserve(frame);
    case wire::FrameType::kGoodbye: return channel_.skip_payload(frame, deadline);
    default:
      return refuse(frame, Error{ErrorCode::kInvalidArgument,
                                 fmt::format("{} is not allowed on a CONTROL connection", wire::to_string(frame.header.type))});
  }
}

Status NodeConnection::handle_session(const Frame& frame) {
  const auto request = decode<wire::SessionControl>(frame);
  if (!request) return refuse(frame, request.error());
  const std::uint64_t id = frame.header.request_id;
  switch (request->action) {
    case wire::SessionControl::Action::kAttach:
      if (const Status attached = attach(request->session); !attached) return refuse(id, attached.error());
      return send(id, wire::Pong{}, {}, deadline_in(limits::kTransferTimeout));
    case wire::SessionControl::Action::kDetach: detach(request->session); break;
    case wire::SessionControl::Action::kCancel:
      if (const auto found = sessions_.find(request->session); found != sessions_.end()) found->second.caller->cancel(id);
      break;
  }
  return {};
}

Status NodeConnection::handle_reserve(const Frame& frame) {
  auto request = decode<wire::Reserve>(frame);
  if (!request) return refuse(frame, request.error());
  const std::uint64_t id = frame.header.request_id;
  const Error missing{ErrorCode::kNotFound, fmt::format("plan {} is not installed here; install it again", request->epoch),
                      ErrorReason::kLostOnNode};
  const auto session = sessions_.find(request->session);
  if (session == sessions_.end()) return refuse(id, missing);
  if (const auto claim = std::exchange(request->claim, std::nullopt))
    if (const auto held = core_.terms.claim(*claim, std::chrono::steady_clock::now(), owner()))
      return refuse(id, stale_term(*held));
  if (!request->path.empty()) return relay_reserve(id, session->second.caller, std::move(*request));
  for (const wire::Reserve::Stage& wanted : request->stages) {
    const auto stage = core_.callers.find_stage(*session->second.caller, {request->epoch, wanted.id});
    if (const Status changed = stage ? stage->booking().change(wanted.share) : missing; !changed)
      return refuse(id, changed.error());
  }
  return send(id, wire::Pong{}, {}, deadline_in(limits::kTransferTimeout));
}

Status NodeConnection::relay_reserve(std::uint64_t id, const std::shared_ptr<Caller>& caller, wire::Reserve request) {
  std::erase_if(relayed_, [](const auto& relay) { return relay.wait_for(Nanos(0)) == std::future_status::ready; });
  if (relayed_.size() >= kRelayedPerSessionMax * sessions_.size())
    return refuse(id, Error{ErrorCode::kOverloaded, "too many reservations are being changed; try again later"});
  auto peer = core_.callers.next_peer(caller->session(), request.path.front());
  if (!peer)
    return refuse(
        id, Error{ErrorCode::kNotFound, "the plan's next node is not connected; install it again", ErrorReason::kLostOnNode});
  request.path.erase(request.path.begin());
  relayed_.push_back(std::async(std::launch::async, [this, id, peer = std::move(peer), request = std::move(request),
                                                     ended = caller->control_ended()]() mutable {
    guarded("relaying a reservation", [&] {
      // The future keeps what is captured, and must not keep the link open.
      const Status reserved = std::exchange(peer, nullptr)->reserve(request, {kNoDeadline, ended});
      const SteadyTime deadline = deadline_in(limits::kTransferTimeout);
      (void)(reserved ? send(id, wire::Pong{}, {}, deadline)
                      : send(id, wire::to_message(reserved.error(), core_.options.name), {}, deadline));
    });
  }));
  return {};
}

// A session counts for the quota as the connection that it saves. The node has no more of them than it may have connections.
Status NodeConnection::attach(const wire::SessionId& session) {
  if (core_.draining) return draining_error();
  TIDELINE_TRY(auto quota, core_.connection_quota.reserve(caller_->principal()));
  if (sessions_.size() >= core_.options.connections_per_address_max || core_.sessions >= core_.options.connections_max)
    return Error{ErrorCode::kOverloaded, "this node has too many connections; try again later"};
  wire::Hello hello = hello_;
  hello.session = session;
  TIDELINE_TRY(const auto caller, core_.callers.join(hello, caller_->principal()));
  add_session(caller, std::move(quota));
  if (caller_->beats()) caller->has_beaten();
  return {};
}

void NodeConnection::add_session(const std::shared_ptr<Caller>& caller, std::shared_ptr<void> quota) {
  // Allocated first: a caller that has joined must be in the table.
  decltype(sessions_) added{{caller->origin().id, {caller, std::move(quota)}}};
  caller->join(channel_, wire::ConnectionKind::kControl);
  sessions_.merge(added);
  ++core_.sessions;
}

void NodeConnection::detach(const wire::SessionId& session) {
  const auto gone = sessions_.extract(session);
  if (!gone) return;
  --core_.sessions;
  gone.mapped().caller->leave(channel_, wire::ConnectionKind::kControl);
}

}  // namespace tideline
