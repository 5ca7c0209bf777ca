// The second half of deploying a plan: its nodes are told their stages, and later requests go to it.
#include <algorithm>
#include <utility>

#include "core/base/limits.h"
#include "core/base/refusals.h"
#include "net/client/reach.h"

namespace tideline {
namespace {

bool is_same_but_for_share(wire::ProgramStage stage, const wire::ProgramStage& other) {
  stage.share = other.share;
  return stage == other;
}

}  // namespace

Status ClusterClient::install_at(std::size_t node, const std::vector<wire::ProgramStage>& stages, const Patience& patience) {
  // Plans have greater epochs.
  return install(ways_[node], {.epoch = 0, .stages = stages}, patience);
}

Status ClusterClient::install(const Way& way, const wire::InstallProgram& program, const Patience& patience) {
  Patience loaded = patience;
  loaded.deadline = std::min(patience.deadline, deadline_in(limits::kInstallTimeout));
  TIDELINE_CHECK_OK(
      reach(way, patience, [&](Peer& target, const Peer::Path& via) { return target.install(program, loaded, via); }));
  return {};
}

Status ClusterClient::install(const Deployed& deployed, const Patience& patience) {
  for (auto part = deployed.parts.rbegin(); part != deployed.parts.rend(); ++part) {
    if (patience.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    TIDELINE_CHECK_OK(install(part->way, {deployed.epoch, part->stages}, patience));
  }
  return {};
}

// A thread's turn to install a plan again or to put another in its place. Requests that find the plan missing meanwhile wait, and
// then begin anew with the plan that is there.
class ClusterClient::Turn {
 public:
  Turn(ClusterClient& client, std::shared_ptr<Deployed> plan) : client_(client), plan_(std::move(plan)) {}
  ~Turn() {
    if (!is_mine_) return;
    const MutexLock lock(client_.mutex_);
    plan_->is_in_turn = false;
    plan_->installs += has_changed_ ? 1 : 0;
    client_.connected_.notify_all();
  }
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;

  // Waits while another thread has it. False when it has been installed since `installs`, or a later plan has taken over.
  Result<bool> take(const Patience& patience, std::optional<std::uint64_t> installs) {
    const auto woken = client_.wake_on_cancel(patience);
    MutexLock lock(client_.mutex_);
    bool in_time = true;
    while (in_time && plan_->is_in_turn && !patience.cancelled())
      in_time = client_.connected_.wait_until(lock, patience.deadline);
    if (!in_time && plan_->is_in_turn && !patience.cancelled())
      return Error{ErrorCode::kDeadlineExceeded, "a node lost the plan, and it was not reinstalled before the deadline"};
    if (plan_->is_in_turn) return Error{ErrorCode::kCancelled, "interrupted"};
    if (installs && (plan_->retired || plan_->installs != *installs)) return false;
    is_mine_ = plan_->is_in_turn = true;
    return true;
  }
  // What is on the nodes is not what it was.
  void has_changed() { has_changed_ = true; }

  // Whether `next` is the present plan with other shares.
  bool changes_only_shares(const Deployed& next) const {
    const auto is_alike = [](const Deployed::Part& part, const Deployed::Part& other) {
      return part.way.via == other.way.via && std::ranges::equal(part.stages, other.stages, is_same_but_for_share);
    };
    return next.variant == plan_->variant && next.outputs == plan_->outputs &&
           std::ranges::equal(plan_->parts, next.parts, is_alike) &&
           !std::ranges::equal(plan_->parts, next.parts, {}, &Deployed::Part::stages, &Deployed::Part::stages);
  }

 private:
  ClusterClient& client_;
  const std::shared_ptr<Deployed> plan_;
  bool is_mine_ = false;
  bool has_changed_ = false;
};

Status ClusterClient::put_back(const Ticket& ticket) {
  const Patience patience(ticket.deadline_, ticket.cancel_);
  Turn turn(*this, ticket.plan_);
  TIDELINE_TRY(const bool is_missing, turn.take(patience, ticket.installs_));
  if (!is_missing) return {};
  TIDELINE_CHECK_OK(install(*ticket.plan_, patience));
  turn.has_changed();
  return {};
}

Result<bool> ClusterClient::reserve(const NodeShares& shares, const CancelToken& cancel) {
  MutexLock lock(mutex_);
  const std::shared_ptr<Deployed> plan = deployed_;
  lock.unlock();
  if (!plan) return false;
  const Patience patience(kNoDeadline, cancel);
  Turn turn(*this, plan);
  TIDELINE_CHECK_OK(turn.take(patience, std::nullopt));
  return change_shares(*plan, shares, patience);
}

void ClusterClient::yield_shares(const NodeShares& successor) {
  MutexLock lock(mutex_);
  const std::shared_ptr<Deployed> plan = deployed_;
  lock.unlock();
  Turn turn(*this, plan);
  if (plan && turn.take(uncancellable(deadline_in(kReleaseTimeout)), std::nullopt)) limit_shares(*plan, successor);
}

void ClusterClient::release_shares(bool may_get_requests) {
  MutexLock lock(mutex_);
  if (!deployed_ || (deployed_->running == 0 && !may_get_requests)) return;
  lock.unlock();
  yield_shares({});
}

void ClusterClient::uninstall(const Deployed& deployed) {
  for (const Deployed::Part& part : deployed.parts) {
    const std::size_t node = part.way.destination();
    Way way = part.way;
    std::shared_ptr<Peer> known;
    {
      const MutexLock lock(mutex_);
      if (has_own_address_[node]) way = {node, {}, {}};
      known = peers_[way.peer].peer;
    }
    if (known && known->alive())
      (void)known->uninstall(deployed.epoch, uncancellable(deadline_in(limits::kConnectTimeout)), way.via);
  }
}

void ClusterClient::finished(const std::shared_ptr<Deployed>& deployed) {
  {
    const MutexLock lock(mutex_);
    if (--deployed->running > 0 || !deployed->retired) return;
  }
  uninstall_retired();
}

void ClusterClient::uninstall_retired() {
  while (true) {
    MutexLock lock(mutex_);
    if (retired_.empty() || retired_.front()->running > 0) return;
    const std::shared_ptr<Deployed> idle = std::move(retired_.front());
    retired_.erase(retired_.begin());
    lock.unlock();
    uninstall(*idle);
  }
}

Result<DeployReport> ClusterClient::deploy(const Model& model, const Chain& chain, const Plan& plan, const CancelToken& cancel,
                                           const Progress& progress, const NodeShares& shares,
                                           const std::vector<GatedExit>& exits, const std::vector<GatedCache>& caches,
                                           std::uint16_t sent) {
  DeployReport report;
  TIDELINE_TRY(const auto next, prepare(model, chain, plan, exits, caches, cancel, progress, shares, report, sent));
  TIDELINE_CHECK_OK(take_over(next, {kNoDeadline, cancel}));
  return report;
}

bool ClusterClient::Deployed::has_caches() const {
  const auto has_cache = [](const wire::ProgramStage& stage) {
    return std::ranges::any_of(stage.gates, [](const wire::StageGate& gate) { return gate.cache.has_value(); });
  };
  return std::ranges::any_of(parts, [&](const Part& part) { return std::ranges::any_of(part.stages, has_cache); });
}

Result<std::uint32_t> ClusterClient::deploy_beside(const Model& model, const Chain& chain, const Plan& plan,
                                                   const CancelToken& cancel, const Progress& progress, DeployReport& report,
                                                   const Staying& staying, const NodeShares& shares) {
  TIDELINE_TRY(const auto next, prepare(model, chain, plan, {}, {}, cancel, progress, shares, report, 0, staying));
  return install_beside(next, cancel);
}

Result<std::uint32_t> ClusterClient::deploy_beside(const PlanParts& plan, const CancelToken& cancel) {
  TIDELINE_TRY(const auto next, prepare(plan));
  return install_beside(next, cancel);
}

Result<std::uint32_t> ClusterClient::install_beside(const std::shared_ptr<Deployed>& next, const CancelToken& cancel) {
  next->epoch = ++epochs_;
  TIDELINE_CHECK_OK(install(*next, {kNoDeadline, cancel}));
  const MutexLock lock(mutex_);
  beside_.push_back(next);
  return static_cast<std::uint32_t>(beside_.size());
}

Result<PlanParts> ClusterClient::push(const Model& model, const Chain& chain, const Plan& plan, const CancelToken& cancel,
                                      const NodeShares& shares, const std::vector<GatedExit>& exits,
                                      const std::vector<GatedCache>& caches, const Staying& staying) {
  DeployReport report;
  TIDELINE_TRY(const auto ready, prepare(model, chain, plan, exits, caches, cancel, {}, shares, report, 0, staying));
  if (ready->outputs.empty()) return Error{ErrorCode::kUnsupported, "this plan does not return its results to its source"};
  PlanParts parts{
      .parts = {}, .roots = ready->roots, .outputs = ready->outputs, .endings = ready->endings, .variant = ready->variant};
  for (const Deployed::Part& part : ready->parts)
    parts.parts.push_back({.way = part.way.via, .program = {.epoch = 0, .stages = part.stages}});
  return parts;
}

Result<std::shared_ptr<ClusterClient::Deployed>> ClusterClient::prepare(const PlanParts& plan) const {
  auto next = std::make_shared<Deployed>();
  for (const wire::StartStream::Part& part : plan.parts) {
    Way way{.peer = static_cast<std::size_t>(cluster_.source), .via = part.way, .hops = {}};
    for (const wire::Forward::Hop& hop : part.way) {
      way.hops.push_back(node_index(cluster_, hop.node));
      if (way.hops.back() == cluster_.nodes.size())
        return Error{ErrorCode::kInvalidArgument, "the plan uses a node that is not in the cluster"};
    }
    next->parts.push_back({std::move(way), part.program.stages});
  }
  if (next->parts.empty()) return Error{ErrorCode::kInvalidArgument, "the plan has no stages"};
  next->roots = plan.roots;
  next->inputs = next->parts.front().stages.front().inputs;
  next->answer = next->outputs = plan.outputs;
  next->endings = plan.endings;
  next->variant = plan.variant;
  return next;
}

Status ClusterClient::deploy(const PlanParts& plan, const CancelToken& cancel) {
  TIDELINE_TRY(const auto next, prepare(plan));
  return take_over(next, {kNoDeadline, cancel});
}

Status ClusterClient::take_over(const std::shared_ptr<Deployed>& next, const Patience& patience) {
  next->epoch = ++epochs_;
  std::shared_ptr<Deployed> before;
  {
    const MutexLock lock(mutex_);
    before = deployed_;
  }
  std::optional<Turn> turn;
  const auto take_turn = [&]() -> Status {
    if (turn) return {};
    turn.emplace(*this, before);
    TIDELINE_CHECK_OK(turn->take(patience, std::nullopt));
    return {};
  };
  // A node has one share for a session, the one installed last. A request that put the old plan back would restore the old share.
  const NodeShares shares = shares_in(*next);
  if (before && !(shares.empty() && shares_in(*before).empty())) TIDELINE_CHECK_OK(take_turn());
  if (turn && turn->changes_only_shares(*next)) {
    // The running stages stay, with their caches, encoder and decoder.
    TIDELINE_TRY(const bool is_changed, change_shares(*before, shares, patience));
    if (is_changed) return {};
  }
  Status installed = install(*next, patience);
  if (!installed && is_share_refused(installed.error()) && before) {
    // Uninstalling its stages would take the running plan along, so the next attempt replaces them.
    --epochs_;
    limit_shares(*next, {});
    // So two tasks that exchange capacity never wait for each other.
    if (turn) limit_shares(*before, shares);
    return installed;
  }
  if (!installed && installed.error().code == ErrorCode::kOverloaded && before) {
    // Both plans at once are too much for some node. No request may put the old one back while the new one takes its place.
    TIDELINE_CHECK_OK(take_turn());
    turn->has_changed();
    uninstall(*before);
    installed = install(*next, patience);
    if (!installed) {
      uninstall(*next);
      Status restored = install(*before, uncancellable(kNoDeadline));
      if (!restored && restored.error().code == ErrorCode::kOverloaded) {
        // Another session has taken its shares meanwhile. Its requests can run without them until the next attempt.
        limit_shares(*before, {});
        restored = install(*before, uncancellable(kNoDeadline));
      }
      if (!restored) {
        const MutexLock lock(mutex_);
        deployed_ = nullptr;
      }
    }
  }
  if (installed)
    installed = reach(ways_[static_cast<std::size_t>(cluster_.source)], patience, [&](Peer& source, const Peer::Path&) {
      return source.prepare_runs({deadline_in(limits::kConnectTimeout), *patience.cancel});
    });
  TIDELINE_CHECK_OK(installed);
  bool idle = false;
  {
    const MutexLock lock(mutex_);
    if (before) retired_.push_back(before);
    deployed_ = next;
    beside_.clear();
    if (before) {
      before->retired = true;
      idle = before->running == 0 && retired_.size() == 1;
    }
  }
  if (turn && !idle) limit_shares(*before, shares, true);
  turn.reset();
  if (idle) uninstall_retired();
  return {};
}

}  // namespace tideline
