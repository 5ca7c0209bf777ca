#include "control/coordinator/node_watch.h"

#include <algorithm>

#include "core/base/error_kinds.h"
#include "core/base/error_reason.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "net/wire/link_messages.h"

namespace tideline::fleet {
namespace {

constexpr std::chrono::milliseconds kAskPeriod{250};
constexpr std::chrono::milliseconds kAskTimeout{1500};
// For a node that was up, or is known to be down. Its link or this host may only be slow, and heartbeats end the request sooner
// if it is dead. A probe that times out loses its handshakes, so short retries can overload a host for good.
constexpr std::chrono::seconds kSlowLinkTimeout{30};
// One broken connection is no dead node. Where this process came back from a question long after its deadline, it had no
// processor time to read the answer, and asks again.
constexpr int kAskedTimes = 2;
constexpr int kAskedTimesMax = 5;
// SiteSpeed needs a recent load to blame a node for a stall, and blames none with less than this.
constexpr double kBusyCores = 0.2;
constexpr std::chrono::milliseconds kBusyHoldMax{15'000};
// A source is probed once when its results have stopped for so long, since idle heartbeats are slow to find a frozen one.
constexpr std::chrono::seconds kResultGap{1};
constexpr int kRetriesPerPeriod = 4;
constexpr std::chrono::seconds kRetryDelayMax{4};
// After this, all retries have the longest delay. Four a second would take over a gigabyte a month from a metered link.
constexpr std::chrono::minutes kQuickRetryTime{2};

}  // namespace

NodesSeen seen_on(const std::map<WatchedWay, bool>& answers) {
  NodesSeen seen;
  const auto lives = [&](std::size_t source) {
    const auto own = answers.find({source, source});
    return own == answers.end() || own->second;
  };
  std::map<std::size_t, bool> reached;
  for (const auto& [way, answered] : answers) {
    if (!answered) seen.broken.insert(way);
    // A source says of itself whether it lives.
    if (way.source != way.node && !lives(way.source)) continue;
    reached[way.node] = reached[way.node] || answered;
  }
  for (const auto& [node, is_reached] : reached)
    if (!is_reached) seen.dead.insert(node);
  return seen;
}

bool StartTime::has_restarted(SteadyTime asked, SteadyTime answered, Millis uptime) {
  const auto up = std::chrono::duration_cast<Nanos>(uptime);
  // Uptimes are told in whole milliseconds.
  constexpr std::chrono::milliseconds kRounding{1};
  const bool later = latest_ && asked - up - kRounding > *latest_;
  latest_ = later || !latest_ ? answered - up : std::min(*latest_, answered - up);
  return later;
}

void ResultTimes::note(const std::vector<StageReport>& stages) {
  const SteadyTime now = std::chrono::steady_clock::now();
  const std::lock_guard lock(mutex_);
  for (std::size_t i = 0; i < stages.size(); ++i) latest_[{stages[i == 0 ? 0 : i - 1].node, stages[i].node}] = now;
}

bool ResultTimes::has_result_since(const std::string& from, const std::string& to, SteadyTime since) const {
  const std::lock_guard lock(mutex_);
  const auto found = latest_.find({from, to});
  return found != latest_.end() && found->second >= since;
}

NodeWatch::NodeWatch(Transport& transport, Cluster cluster, std::shared_ptr<FleetTerm> term, Probe probe, bool is_stepped,
                     std::shared_ptr<const ResultTimes> results)
    : transport_(transport),
      cluster_(std::move(cluster)),
      term_(std::move(term)),
      probe_(std::move(probe)),
      is_stepped_(is_stepped),
      results_(std::move(results)) {}

NodeWatch::~NodeWatch() {
  stop_.cancel();
  pool_.finish();
}

Status NodeWatch::add(const WatchedWay& way) {
  const std::lock_guard lock(mutex_);
  if (watched_.contains(way)) return {};
  Cluster seen = cluster_;
  seen.source = static_cast<NodeId>(way.source);
  if (way.gateway != WatchedWay::kStraight)
    std::erase_if(seen.links, [&](const Link& link) {
      const auto from = static_cast<std::size_t>(link.from), to = static_cast<std::size_t>(link.to);
      return !(from == way.source && to == way.gateway) && !(from == way.gateway && to == way.node);
    });
  auto watched = std::make_unique<Watched>();
  watched->client = std::make_unique<ClusterClient>(transport_, seen, kAskTimeout);
  Watched& added = *watched_.emplace(way, std::move(watched)).first->second;
  if (is_stepped_ || schedule(added, way, Nanos(0))) return {};
  watched_.erase(way);
  return Error{ErrorCode::kOverloaded, "cannot start a thread to monitor the nodes"};
}

void NodeWatch::probe_all() {
  for (auto& [way, watched] : watched_) check(*watched, way);
}

bool NodeWatch::schedule(Watched& watched, const WatchedWay& way, Nanos delay) {
  const auto run = [this, &watched, way] {
    // Without memory for the next job, this one goes on.
    do {
      const SteadyTime began = std::chrono::steady_clock::now();
      guarded("probing a node", [&] {
        if (!stop_.cancelled() && !follow_poll(watched, way) && may_probe(watched, way)) check(watched, way);
      });
      // A poll that follows a held one at once carries the acknowledgement of its response, which saves a packet.
      const bool was_held = watched.is_up && std::chrono::steady_clock::now() - began > kAskPeriod;
      if (schedule(watched, way, was_held ? Nanos(0) : kAskPeriod)) return;
    } while (!stop_.wait_for(kAskPeriod));
  };
  bool is_posted = false;
  guarded("scheduling a probe", [&] { is_posted = pool_.post(run, deadline_in(delay)); });
  return is_posted;
}

bool NodeWatch::follow_poll(Watched& watched, const WatchedWay& way) {
  std::unique_ptr<StatusPoll> poll = std::move(watched.poll);
  if (!poll || !watched.is_up) return false;
  const auto status = poll->take();
  if (!status) return false;
  watched.poll = std::move(poll);
  if (*status) note_status(watched, **status);
  const bool have_results_stopped =
      has_result_since(way, watched.probed_at) && !has_result_since(way, std::chrono::steady_clock::now() - kResultGap);
  if (watched.is_busy || have_results_stopped || (term_ && term_->needs_renewals())) return false;
  if (*status) keep_contact(watched, way);
  return true;
}

bool NodeWatch::may_probe(const Watched& watched, const WatchedWay& way) {
  const SteadyTime now = std::chrono::steady_clock::now();
  if (watched.is_up || way.node == way.source || now - watched.probed_at > kRetryDelayMax || status(way.node, watched.probed_at))
    return true;
  if (now - watched.up_at > kQuickRetryTime) return false;
  const std::lock_guard lock(mutex_);
  const auto source = watched_.find({way.source, way.source});
  // A way that fails before that node must not take the turn of others.
  if (watched.answers != false || (source != watched_.end() && source->second->answers == false)) return true;
  Retries& retries = retries_[way.node];
  if (now - retries.since >= kAskPeriod) retries = {.since = now};
  return ++retries.count <= kRetriesPerPeriod;
}

void NodeWatch::note_status(Watched& watched, const wire::NodeStatus& status) {
  watched.is_busy = 1e-6 * status.load_ppm * status.workers >= kBusyCores;
  const std::lock_guard lock(mutex_);
  watched.status = status;
  watched.status_at = std::chrono::steady_clock::now();
}

void NodeWatch::keep_contact(Watched& watched, const WatchedWay& way) const {
  const Patience timeout(deadline_in(kAskTimeout), stop_);
  const auto peer = watched.client->peer(way.node, timeout);
  // Without a poll the next probe tries again. Coordinator::failure() reports a refused term.
  if (!peer || (term_ && !term_->renew(cluster_.nodes[way.node].name, **peer, timeout))) return watched.poll.reset();
  if (watched.poll || is_stepped_) return;
  if (auto poll = StatusPoll::start(*peer, {deadline_in(kSlowLinkTimeout), stop_})) watched.poll = std::move(*poll);
}

Result<wire::NodeStatus> NodeWatch::request_status(Watched& watched, const WatchedWay& way, Nanos timeout) const {
  if (probe_) return probe_(way.node);
  if (!watched.is_up) {
    watched.hold.reset();
    return watched.client->status(way.node, {deadline_in(timeout), stop_});
  }
  // The long poll of a source is a StatusPoll.
  auto hold = way.node == way.source || is_stepped_ ? std::chrono::milliseconds(0) : watched.hold.next();
  if (watched.is_busy) hold = std::min(hold, kBusyHoldMax);
  return watched.client->watch_status(way.node, hold, {deadline_in(hold + kSlowLinkTimeout), stop_});
}

bool NodeWatch::has_result_since(const WatchedWay& way, SteadyTime since) const {
  const std::size_t from = way.gateway == WatchedWay::kStraight ? way.source : way.gateway;
  return results_ && results_->has_result_since(cluster_.nodes[from].name, cluster_.nodes[way.node].name, since);
}

void NodeWatch::check(Watched& watched, const WatchedWay& way) {
  watched.probed_at = std::chrono::steady_clock::now();
  ClusterClient& client = *watched.client;
  std::unique_lock lock(mutex_);
  const Nanos timeout = watched.asked && watched.answers != true ? Nanos(kSlowLinkTimeout) : Nanos(kAskTimeout);
  lock.unlock();
  const auto status_of = [&](std::size_t node) {
    return probe_ ? probe_(node) : client.status(node, {deadline_in(timeout), stop_});
  };
  bool was_late = false;
  const auto ask = [&](bool& restarted) {
    const SteadyTime asked = std::chrono::steady_clock::now();
    const auto status = request_status(watched, way, timeout);
    const SteadyTime ended = std::chrono::steady_clock::now();
    was_late = ended - asked >= timeout + kAskPeriod;
    // A refusal is no timeout: results that a node had stored may be older than it. Nor is a long poll that the heartbeat has
    // ended, because the last results of a frozen node are always that recent.
    const bool could_not_connect = !watched.is_up && ended - asked >= kAskTimeout;
    const bool has_timed_out = !status && (status.error().code == ErrorCode::kDeadlineExceeded || could_not_connect);
    if (watched.is_up || watched.up_at == SteadyTime()) watched.up_at = ended;
    // The next probe then waits as long as for any node that is up.
    watched.is_up = status || (has_timed_out && has_result_since(way, ended - kAskTimeout));
    {
      const bool is_denied = !status && is_denial(status.error().code);
      // A node on the way has probes of its own.
      const bool has_other_version =
          !status && status.error().reason == ErrorReason::kOtherVersion && status.error().node == cluster_.nodes[way.node].name;
      const std::lock_guard noting(mutex_);
      if (is_denied && !watched.refusal) log(LogLevel::kWarning, status.error().message);
      watched.refusal = is_denied || has_other_version ? std::optional(status.error()) : std::nullopt;
    }
    // Nodes that are too busy live, and what this process lacks says nothing of them.
    if (!status) return watched.is_up || status.error().code == ErrorCode::kOverloaded;
    const Millis uptime(static_cast<double>(status->uptime_ms));
    restarted = watched.started.has_restarted(asked, std::chrono::steady_clock::now(), uptime);
    note_status(watched, *status);
    return true;
  };
  const auto gateway_responds = [&] { return way.gateway == WatchedWay::kStraight || static_cast<bool>(status_of(way.gateway)); };
  bool restarted = false;
  Answers answers = true;
  try {
    answers = ask(restarted);
    if (stop_.cancelled()) return;
    // A failure counts only if the gateway responds before and after it: one that has just come back was the cause itself.
    const bool is_gateway_silent = !*answers && !gateway_responds();
    for (int asked = 1; !*answers && !is_gateway_silent && (asked < kAskedTimes || was_late) && asked < kAskedTimesMax; ++asked)
      answers = ask(restarted);
    if (*answers && !probe_ && way.node == way.source) keep_contact(watched, way);
    if (!*answers && (is_gateway_silent || !gateway_responds())) answers = std::nullopt;
  } catch (const std::exception&) {
    // A fault of this process says nothing about the node.
    report_exception("probing a node");
    answers = std::nullopt;
  }
  lock.lock();
  // A dead node stays dead until its gateway's own probe has failed too. Otherwise it would seem to have returned.
  if (answers || watched.answers != false || has_failed_gateway(way)) watched.answers = answers;
  watched.restarted = watched.restarted || restarted;
  watched.asked = true;
  changed_.notify_all();
}

bool NodeWatch::has_failed_gateway(const WatchedWay& way) const {
  const auto first = watched_.lower_bound({.source = way.source, .node = way.gateway, .gateway = 0});
  return first != watched_.end() && first->first.source == way.source && first->first.node == way.gateway &&
         first->second->answers != true;
}

bool NodeWatch::all_asked() const {
  return std::all_of(watched_.begin(), watched_.end(), [](const auto& entry) { return entry.second->asked; });
}

bool NodeWatch::is_settled() const {
  const std::lock_guard lock(mutex_);
  return all_asked();
}

void NodeWatch::settle(SteadyTime deadline) {
  std::unique_lock lock(mutex_);
  changed_.wait_until(lock, deadline, [&] { return all_asked(); });
}

NodesSeen NodeWatch::seen() const {
  std::map<WatchedWay, bool> answers;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [way, watched] : watched_)
      if (!watched->asked || watched->answers) answers[way] = watched->answers.value_or(true);
  }
  return seen_on(answers);
}

Status NodeWatch::check_access(SteadyTime deadline) {
  const auto has_status = [](const auto& entry) { return entry.second->status.has_value(); };
  std::unique_lock lock(mutex_);
  changed_.wait_until(lock, deadline, [&] { return all_asked() || std::ranges::any_of(watched_, has_status); });
  if (std::ranges::any_of(watched_, has_status)) return {};
  for (const auto& [way, watched] : watched_)
    if (watched->refusal && is_denial(watched->refusal->code)) return *watched->refusal;
  return {};
}

std::optional<wire::NodeStatus> NodeWatch::status(std::size_t node, SteadyTime since) const {
  std::optional<wire::NodeStatus> latest;
  const std::lock_guard lock(mutex_);
  for (const auto& [way, watched] : watched_)
    if (way.node == node && watched->status && watched->status_at >= since &&
        (!latest || watched->status->uptime_ms > latest->uptime_ms))
      latest = watched->status;
  return latest;
}

std::optional<Error> NodeWatch::refusal(std::size_t node) const {
  const std::lock_guard lock(mutex_);
  for (const auto& [way, watched] : watched_)
    if (way.node == node && watched->refusal) return watched->refusal;
  return std::nullopt;
}

std::set<std::size_t> NodeWatch::take_restarted() {
  std::set<std::size_t> restarted;
  const std::lock_guard lock(mutex_);
  for (const auto& [way, watched] : watched_)
    if (std::exchange(watched->restarted, false)) restarted.insert(way.node);
  return restarted;
}

}  // namespace tideline::fleet
