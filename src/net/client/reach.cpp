// How a caller gets to the nodes of its cluster: straight, or through those before them.
#include "net/client/reach.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/backoff.h"
#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/refusals.h"
#include "net/client/model_fetch.h"
#include "net/wire/piece_messages.h"
#include "planning/cluster/routes.h"

namespace tideline {
namespace {

using Clock = std::chrono::steady_clock;

}  // namespace

Address ClusterClient::address_over(const Link& link) const {
  const Node& to = cluster_.nodes[static_cast<std::size_t>(link.to)];
  return link.host.empty() ? Address{to.host, to.port} : Address{link.host, link.port};
}

ClusterClient::Way ClusterClient::extended(Way way, const Link& link) const {
  const auto node = static_cast<std::size_t>(link.to);
  way.via.push_back({cluster_.nodes[node].name, to_string(address_over(link))});
  way.hops.push_back(node);
  return way;
}

ClusterClient::ClusterClient(Transport& transport, const Cluster& cluster, Nanos timeout, std::string on_behalf_of,
                             TaskAccount account)
    : transport_(transport),
      cluster_(cluster),
      timeout_(timeout),
      on_behalf_of_(std::move(on_behalf_of)),
      account_(std::move(account)),
      ways_(cluster.nodes.size()),
      session_(wire::new_session_in(account_.id)),
      peers_(cluster.nodes.size()),
      has_own_address_(cluster.nodes.size(), false) {
  for (std::size_t node = 0; node < ways_.size(); ++node) ways_[node].peer = node;
  const auto routes = routes_of(cluster_);
  if (!routes) return;
  // The first place of a node is its shortest.
  std::vector<bool> known(ways_.size(), false);
  known[static_cast<std::size_t>(cluster_.source)] = true;
  std::vector<Way> by_place(routes->places.size());
  by_place.front().peer = static_cast<std::size_t>(cluster_.source);
  for (std::size_t i = 1; i < routes->places.size(); ++i) {
    const Place& place = routes->places[i];
    const std::size_t node = static_cast<std::size_t>(place.node);
    const Link& link = cluster_.links[place.link];
    const Address over = address_over(link);
    by_place[i] = extended(by_place[place.parent], link);
    // An address besides the one that its neighbours use may be the caller's own way to it.
    if (over != Address{cluster_.nodes[node].host, cluster_.nodes[node].port}) has_own_address_[node] = true;
    if (!known[node]) ways_[node] = by_place[i];
    known[node] = true;
  }
}

ClusterClient::~ClusterClient() = default;

ClusterClient::Way ClusterClient::way_to(const Way& route, const Patience& patience) {
  const std::size_t node = route.destination();
  bool try_own = false;
  {
    const MutexLock lock(mutex_);
    try_own = has_own_address_[node];
  }
  if (try_own) {
    // Who gave up, or had no time, has learned nothing about the address.
    if (peer(node, patience) || patience.cancelled() || std::chrono::steady_clock::now() >= patience.deadline)
      return Way{node, {}, {}};
    const MutexLock lock(mutex_);
    has_own_address_[node] = false;
  }
  return route;
}

CancelToken::Watch ClusterClient::wake_on_cancel(const Patience& patience) {
  return patience.cancel->watch([this] {
    const MutexLock lock(mutex_);
    connected_.notify_all();
  });
}

Result<std::shared_ptr<Peer>> ClusterClient::peer(std::size_t node, const Patience& patience) {
  const Node& entry = cluster_.nodes[node];
  const auto woken = wake_on_cancel(patience);
  MutexLock lock(mutex_);
  Slot& slot = peers_[node];
  if (!slot.connecting && slot.peer && slot.peer->alive()) return slot.peer;
  Patience soon = patience;
  soon.deadline = std::min(patience.deadline, deadline_in(timeout_));
  while (slot.connecting && !patience.cancelled() && connected_.wait_until(lock, soon.deadline)) continue;
  if (slot.connecting && patience.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  if (slot.connecting)
    return with_node({ErrorCode::kDeadlineExceeded, fmt::format("node '{}' did not respond before the deadline", entry.name)},
                     entry.name);
  if (slot.peer && slot.peer->alive()) return slot.peer;
  slot.connecting = true;
  // A dead peer goes without the lock.
  std::shared_ptr<Peer> before = std::move(slot.peer);
  slot.peer = nullptr;
  lock.unlock();
  before.reset();
  // Whatever happens, those that wait for it go on.
  auto connected = [&]() -> Result<std::unique_ptr<Peer>> {
    try {
      return Peer::connect({.transport = &transport_,
                            .address = {entry.host, entry.port},
                            .session = session_,
                            .own_name = "caller",
                            .peer_name = entry.name,
                            .role = wire::Role::kCaller,
                            .on_behalf_of = on_behalf_of_},
                           soon);
    } catch (const std::exception&) {
      report_exception("connecting to a node");
      return Error{ErrorCode::kOverloaded, "out of memory or threads"};
    }
  }();
  lock.lock();
  slot.connecting = false;
  connected_.notify_all();
  if (!connected) {
    const std::string address = to_string(Address{entry.host, entry.port});
    Error error = with_node(std::move(connected).error(), entry.name);
    if (error.reason == ErrorReason::kOtherVersion) return error;
    if (is_denial(error.code))
      return with_context(std::move(error), fmt::format("cannot use node '{}' at {}", entry.name, address));
    // The layers below name the node and its address too.
    const std::string fix =
        error.fix.empty() ? fmt::format("is `tideline node --name {}` running there?", entry.name) : error.fix;
    return with_fix(with_context({error.code, cause_of(error), error.reason, error.node},
                                 fmt::format("cannot reach node '{}' at {}", entry.name, address)),
                    fix);
  }
  slot.peer = std::move(*connected);
  return slot.peer;
}

Result<wire::NodeStatus> ClusterClient::status(std::size_t node, const Patience& patience) {
  return reach(ways_[node], patience, [&](Peer& target, const Peer::Path& via) { return target.status(patience, via); });
}

Result<wire::NodeStatus> ClusterClient::watch_status(std::size_t node, std::chrono::milliseconds hold, const Patience& patience) {
  return reach(ways_[node], patience,
               [&](Peer& target, const Peer::Path& via) { return target.watch_status(hold, patience, via); });
}

Result<Peer::Measured> ClusterClient::measure(std::size_t node, const wire::MeasureModel& question, const Patience& patience) {
  return reach(ways_[node], patience,
               [&](Peer& target, const Peer::Path& via) { return target.measure(question, patience, via); });
}

Result<Peer::Measured> ClusterClient::profile(std::size_t node, const wire::GetProfile& question, const Patience& patience) {
  return reach(ways_[node], patience,
               [&](Peer& target, const Peer::Path& via) { return target.profile(question, patience, via); });
}

Status ClusterClient::push(std::size_t node, const Sha256& hash, const ByteSource& bytes, const CancelToken& cancel,
                           const Progress& progress, bool is_direct, const std::vector<ByteRange>& tensors,
                           const HubOrigin* origin) {
  const auto brought = bring(is_direct ? Way{node, {}, {}} : ways_[node], hash, bytes, cancel, progress, tensors, origin);
  return brought ? Status() : brought.error();
}

Result<Bytes> ClusterClient::bring(const Way& route, const Sha256& hash, const ByteSource& bytes, const CancelToken& cancel,
                                   const Progress& progress, const std::vector<ByteRange>& tensors, const HubOrigin* origin) {
  const std::string& name = cluster_.nodes[route.destination()].name;
  bool is_behind_others = false;
  const auto missing = reach(route, {kNoDeadline, cancel}, [&](Peer& target, const Peer::Path& via) {
    is_behind_others = !via.empty();
    return target.missing_segments({hash}, {deadline_in(timeout_), cancel}, via);
  });
  if (!missing && is_behind_others && missing.error().code == ErrorCode::kDeadlineExceeded)
    return with_context(with_node(missing.error(), name),
                        fmt::format("node '{}', or a node on the route to it, cannot be reached", name));
  TIDELINE_CHECK_OK(missing);
  if (missing->empty()) return Bytes{0};
  if (origin != nullptr && bytes.size() > wire::kPieceBytesMax)
    TIDELINE_CHECK_OK(reach(route, {kNoDeadline, cancel}, [&](Peer& target, const Peer::Path& via) {
      await_model_fetch(target, via, *origin, upload_time(cluster_, route.destination(), bytes.size()), cancel);
      return Status();
    }));
  // A longer outage is left to the caller, who may prefer another node. The node keeps the partial upload for the next attempt.
  const Nanos outage_max = std::min<Nanos>(timeout_, std::chrono::seconds(15));
  Backoff backoff(std::chrono::milliseconds(100), std::chrono::seconds(2));
  SteadyTime give_up = kNoDeadline;
  std::uint64_t done = missing->front().have_bytes, furthest = done;
  const auto pushed = [&](std::uint64_t now) {
    done = now;
    if (progress) progress(name, done, bytes.size());
    if (done <= furthest) return;
    furthest = done;
    give_up = kNoDeadline;
    backoff.reset();
  };
  while (true) {
    const Status sent = reach(route, {kNoDeadline, cancel}, [&](Peer& target, const Peer::Path& via) {
      return target.push_segment(hash, bytes, done, cancel, pushed, via, tensors);
    });
    if (sent) break;
    if (!is_unreachable(sent.error()) || sent.error().reason == ErrorReason::kOtherVersion) return sent.error();
    give_up = std::min(give_up, deadline_in(outage_max));
    if (Clock::now() >= give_up)
      return with_context(with_node(sent.error(), name),
                          fmt::format("the upload to node '{}' stopped at {} of {}, where the next attempt resumes", name,
                                      format_bytes(done), format_bytes(bytes.size())));
    if (cancel.wait_for(backoff.next())) return Error{ErrorCode::kCancelled, "interrupted"};
  }
  return Bytes{bytes.size() - missing->front().have_bytes};
}

Result<Peer::PingReport> ClusterClient::ping(const Link& link, bool over_it, std::uint64_t there, std::uint64_t back,
                                             const Patience& patience) {
  return reach(ways_[static_cast<std::size_t>(link.from)], patience, [&](Peer& target, Peer::Path via) {
    if (over_it) via.push_back({cluster_.nodes[static_cast<std::size_t>(link.to)].name, to_string(address_over(link))});
    return target.ping(there, back, patience, via);
  });
}

}  // namespace tideline
