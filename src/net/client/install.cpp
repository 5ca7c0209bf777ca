// The second half of deploying a plan: its nodes are told their stages, and later requests go to it.
#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/refusals.h"
#include "core/codec/video.h"
#include "net/client/reach.h"
#include "net/client/stage_cache.h"
#include "net/wire/cache_rule.h"

namespace tideline {
namespace {

bool is_same_but_for_share(wire::ProgramStage stage, const wire::ProgramStage& other) {
  stage.share = other.share;
  return stage == other;
}

bool keeps_answer(const wire::ProgramStage& stage) { return stage.keeps_answer; }

bool keeps_part(const wire::ProgramStage& stage) { return stage.sent_outputs > 0; }

bool recalls(const wire::ProgramStage& stage) { return stage.kept_inputs > 0; }

// Also one that only hands an early answer on.
bool has_gates(const wire::ProgramStage& stage) { return !stage.gates.empty() || stage.early_answers > 0; }

// Also one that only hands on what a cache behind it says.
bool has_caches(const wire::ProgramStage& stage) {
  return stage.hears_caches ||
         std::any_of(stage.gates.begin(), stage.gates.end(), [](const wire::StageGate& gate) { return gate.cache.has_value(); });
}

bool asks_others(const wire::ProgramStage& stage) {
  return std::any_of(stage.gates.begin(), stage.gates.end(), [](const wire::StageGate& gate) { return gate.ask.has_value(); });
}

bool has_many_tensors(const wire::ProgramStage& stage) {
  return std::max(stage.inputs.size(), stage.outputs.size()) > limits::kFrameTensorsAlways;
}

bool uses_codecs(const wire::ProgramStage& stage) { return !stage.codec_in.is_raw() || !stage.codec_out.is_raw(); }

bool uses_jpeg(const wire::ProgramStage& stage) {
  return stage.codec_in.scheme == Scheme::kJpeg || stage.codec_out.scheme == Scheme::kJpeg;
}

bool uses_quantiser(const wire::ProgramStage& stage) { return quantiser_of(stage.codec_out) != 0; }

bool uses_range_coder(const wire::ProgramStage& stage) {
  return stage.codec_in.packing == Packing::kRange || stage.codec_out.packing == Packing::kRange;
}

// For a peer that may know no programs: the one stage, or nothing when one INSTALL cannot say it.
std::optional<wire::Install> plain_install(std::uint64_t epoch, const std::vector<wire::ProgramStage>& stages) {
  const wire::ProgramStage& stage = stages.front();
  if (stages.size() > 1 || stage.on_answer || uses_codecs(stage) || has_share(stage) || stage.keeps_answer || has_gates(stage) ||
      has_caches(stage) || recalls(stage) || (stage.calls && stage.next != stage.id + 1) ||
      (!stage.segment && stage.inputs != stage.outputs) || stage.id + 2 > limits::kPlanHopsMax)
    return std::nullopt;
  return wire::Install{.epoch = epoch,
                       .stage = stage.id,
                       .stages = stage.id + (stage.calls ? 2 : 1),
                       .segment = stage.segment,
                       .inputs = stage.inputs,
                       .outputs = stage.outputs,
                       .next_node = stage.next_node,
                       .next_address = stage.next_address};
}

}  // namespace

std::uint64_t capabilities_for(const std::vector<wire::ProgramStage>& stages) {
  struct Need {
    bool (*uses)(const wire::ProgramStage&);
    std::uint64_t capability;
  };
  static constexpr Need kNeeds[] = {
      {uses_codecs, wire::kCapCodecs},
      {has_share, wire::kCapShares},
      {keeps_answer, wire::kCapAnswers},
      {keeps_part, wire::kCapParts},
      {has_gates, wire::kCapGates},
      {has_caches, wire::kCapCaches},
      {recalls, wire::kCapRecalls},
      {asks_others, wire::kCapAsks},
      {has_many_tensors, wire::kCapManyTensors},
      {needs_expiry, wire::kCapExpiry},
      {needs_sharing, wire::kCapSharedCaches},
  };
  std::uint64_t needed = wire::kCapFlow;
  for (const Need& need : kNeeds)
    if (std::any_of(stages.begin(), stages.end(), need.uses)) needed |= need.capability;
  return needed;
}

Error explain_old_steps(Error error) {
  const auto too_old = [&](std::string_view advice) {
    return Error{error.code, fmt::format("{}; {}", error.message, advice), ErrorReason::kNodeTooOld, error.node};
  };
  switch (error.reason) {
    case ErrorReason::kUnknownInputHeight:
      return too_old("that node is too old for an input with `size.height`: update it, or let another node run the first blocks");
    case ErrorReason::kUnknownNoise: return too_old("that node is too old for `noise` in model.yaml: update it");
    case ErrorReason::kUnknownStringType:
      return too_old("that node is too old for a model with string inputs or outputs: update it");
    case ErrorReason::kUnknownTensorSize:
      return too_old("if the model has string inputs or outputs, a node on its route is too old for them: update it");
    case ErrorReason::kUnknownOutputSetting:
      error.message +=
          "; if that node runs an older tideline, it does not support this setting of the output section: update it, or let "
          "another node run the last blocks";
      return error;
    default: return error;
  }
}

Status ClusterClient::install_part(const Peer::Path& via, Peer& target, const Deployed& deployed, const Deployed::Part& part,
                                   const Patience& patience) {
  const std::string& name = cluster_.nodes[part.way.destination()].name;
  const auto too_old = [&](std::string_view what) { return node_too_old(name, what); };
  const auto any = [&](bool (*uses)(const wire::ProgramStage&)) {
    return std::any_of(part.stages.begin(), part.stages.end(), uses);
  };
  const bool has_many = any(has_many_tensors);
  Error too_many =
      too_old(fmt::format("for more than {} tensors at once; update it, or cut where fewer cross", limits::kFrameTensorsAlways));
  Error no_gates = too_old("for early exits; update it, or remove the gates from model.yaml");
  Error no_parts = too_old("to store part of a result; update it");
  Error no_recalls = too_old("to retain tensors between requests; update it");
  Error no_caches = too_old("for a feature cache; update it, or remove the cache from model.yaml");
  Error no_expiry = too_old("to expire cached results; update it");
  Error no_sharing = too_old("for a shared cache; update it, or remove `shared` from model.yaml");
  // An old node behind others cannot read the message. This program wrote the packages: a key that a node does not know there is
  // younger than the node.
  const auto explained = [&](Error error) {
    if (has_many && !via.empty() && error.code == ErrorCode::kCorrupt) return too_many;
    if (any(recalls) && !via.empty() && error.code == ErrorCode::kCorrupt) return no_recalls;
    if (any(needs_sharing) && !via.empty() && error.code == ErrorCode::kCorrupt) return no_sharing;
    if (any(needs_expiry) && !via.empty() && error.code == ErrorCode::kCorrupt) return no_expiry;
    if (any(has_caches) && !via.empty() && error.code == ErrorCode::kCorrupt) return no_caches;
    if (any(has_gates) && !via.empty() && error.code == ErrorCode::kCorrupt) return no_gates;
    if (any(keeps_part) && !via.empty() && error.code == ErrorCode::kCorrupt) return no_parts;
    if (any(uses_jpeg) && error.reason == ErrorReason::kUnknownJpegCodec)
      return too_old("for the JPEG codec; update it, or plan without");
    if (any(uses_range_coder) && error.reason == ErrorReason::kUnknownRangeCoder)
      return too_old("for the codec raw+range; update it, or plan with a profile that it has measured itself");
    const bool is_younger = error.reason == ErrorReason::kUnknownSegmentSetting;
    return is_younger ? too_old(fmt::format("for this configuration; update it ({})", error.message)) : error;
  };
  if (via.empty()) {
    if (has_many && !target.takes_many_tensors()) return too_many;
    if (!target.knows_codecs() && any(uses_codecs)) return too_old("for codecs; update it, or plan without");
    if (!target.knows(wire::kCapQuantiser) && any(uses_quantiser)) return too_old("to encode h264:qpN; update it");
    if (!target.knows_shares() && any(has_share)) return too_old("to reserve capacity; update it");
    if (!target.keeps_answers() && any(keeps_answer)) return too_old("to store results; update it");
    if (!target.knows_gates() && any(has_gates)) return no_gates;
    if (!target.keeps_parts() && any(keeps_part)) return no_parts;
    if (!target.knows_caches() && any(has_caches)) return no_caches;
    if (!target.knows(wire::kCapSharedCaches) && any(needs_sharing)) return no_sharing;
    if (!target.knows(wire::kCapExpiry) && any(needs_expiry)) return no_expiry;
    if (!target.knows(wire::kCapResultTypes) && needs_result_types(part.stages)) return too_old("for this cache; update it");
    if (!target.recalls() && any(recalls)) return no_recalls;
    if (!target.asks_others() && any(asks_others)) return too_old("to query several nodes at once; update it");
  }
  if (!via.empty() || !target.flows()) {
    // Every node knows INSTALL, and what a node behind others knows only that one can say.
    if (const auto plain = plain_install(deployed.epoch, part.stages)) {
      const auto done = target.install(*plain, patience, via);
      return done ? Status() : explained(done.error());
    }
    if (via.empty()) return too_old("for this plan; update it");
  }
  // An old node responds to other requests, and ends the connection at this one. So does a route that recovers in between, but
  // not every time.
  constexpr int kDisconnectsOfAnOldNode = 3;
  for (int attempt = 0; attempt < kDisconnectsOfAnOldNode; ++attempt) {
    const auto installed = target.install(wire::InstallProgram{deployed.epoch, part.stages}, patience, via);
    if (installed) return {};
    if (via.empty() || installed.error().code != ErrorCode::kDisconnected || !target.status(patience, via))
      return explained(installed.error());
  }
  return too_old("for this plan; update it");
}

Status ClusterClient::install_at(std::size_t node, const std::vector<wire::ProgramStage>& stages, const Patience& patience) {
  // Plans have greater epochs.
  const Deployed beside;
  return reach(ways_[node], patience, [&](Peer& target, const Peer::Path& via) {
    return install_part(via, target, beside, {ways_[node], stages}, patience);
  });
}

Status ClusterClient::install(const Deployed& deployed, const Patience& patience) {
  for (auto part = deployed.parts.rbegin(); part != deployed.parts.rend(); ++part) {
    if (patience.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    Patience loaded = patience;
    loaded.deadline = std::min(patience.deadline, deadline_in(limits::kInstallTimeout));
    const auto send = [&](const Deployed::Part& sent) {
      return reach(sent.way, patience,
                   [&](Peer& target, const Peer::Path& via) { return install_part(via, target, deployed, sent, loaded); });
    };
    Status installed = send(*part);
    // Only its refusal shows that a node behind others lacks the capability.
    if (!installed && installed.error().code == ErrorCode::kUnsupported && needs_result_types(part->stages))
      installed = send({part->way, without_result_types(part->stages, cluster_.nodes[part->way.destination()].name)});
    TIDELINE_CHECK_OK(installed);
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
  if (plan && turn.take(uncancellable(deadline_in(kReleaseTimeout)), std::nullopt))
    limit_shares(*plan, successor, OnOldNodes::kNothing);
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
    Way way = without_old(part.way);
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
  const Status installed = take_over(next, {kNoDeadline, cancel});
  if (installed) return report;
  if (installed.error().code != ErrorCode::kUnsupported || !next->has_expiring_caches()) return installed.error();
  uninstall(*next);
  if (has_shared(caches)) return installed.error();
  TIDELINE_TRY(const auto exact, prepare(model, chain, plan, exits, exact_only(caches), cancel, progress, shares, report, sent));
  TIDELINE_CHECK_OK(take_over(exact, {kNoDeadline, cancel}));
  log(LogLevel::kWarning, fmt::format("feature caches match identical features only, without `distance` and `max_age`: {}",
                                      installed.error().message));
  return report;
}

bool ClusterClient::Deployed::has_expiring_caches() const {
  return std::ranges::any_of(parts, [](const Part& part) {
    return std::ranges::any_of(part.stages, [](const wire::ProgramStage& stage) { return needs_expiry(stage); });
  });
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
  if (Status installed = install(*next, {kNoDeadline, cancel}); !installed)
    return explain_old_steps(std::move(installed).error());
  const MutexLock lock(mutex_);
  beside_.push_back(next);
  return static_cast<std::uint32_t>(beside_.size());
}

Result<PlanParts> ClusterClient::push(const Model& model, const Chain& chain, const Plan& plan, const CancelToken& cancel,
                                      const NodeShares& shares, const std::vector<GatedExit>& exits,
                                      const std::vector<GatedCache>& caches, const Staying& staying) {
  DeployReport report;
  TIDELINE_TRY(const auto ready, prepare(model, chain, plan, exits, caches, cancel, {}, shares, report, 0, staying));
  if (ready->outputs.empty())
    return Error{ErrorCode::kUnsupported, "this plan does not return its results to its source"};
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
    limit_shares(*next, {}, OnOldNodes::kExactly);
    // So two tasks that exchange capacity never wait for each other.
    if (turn) limit_shares(*before, shares, OnOldNodes::kNearest);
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
        limit_shares(*before, {}, OnOldNodes::kNearest);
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
  if (!installed) return explain_old_steps(std::move(installed).error());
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
  if (turn && !idle) limit_shares(*before, shares, OnOldNodes::kNearest, true);
  turn.reset();
  if (idle) uninstall_retired();
  return {};
}

}  // namespace tideline
