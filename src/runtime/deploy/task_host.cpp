#include "runtime/deploy/task_host.h"

#include <algorithm>
#include <utility>

#include "runtime/cascade/cascade_executor.h"
#include "runtime/executors/replica_executor.h"

namespace tideline {
namespace {

// Before the first request. Later there is one, since requests wait behind it.
constexpr int kWarmUps = 2;

bool is_on_same_nodes(const ModelRoute& present, const ModelRoute& next) {
  const auto *const was = std::get_if<PlanRoute>(&present), *const now = std::get_if<PlanRoute>(&next);
  return was != nullptr && now != nullptr && was->plan.route == now->plan.route && was->plan.tiling == now->plan.tiling;
}

bool lacks_room(const Result<DeployReport>& report) { return !report && report.error().code == ErrorCode::kOverloaded; }

// Goes on after a replica that lacks room, so that the others upload their segments and return their shares.
Result<DeployReport> deploy_all(const std::vector<std::shared_ptr<ModelExecutor>>& replicas,
                                const std::vector<ModelRoute>& routes, const Control& control) {
  Result<DeployReport> report = DeployReport();
  for (std::size_t i = 0; i < routes.size(); ++i) {
    Result<DeployReport> deployed = replicas[i]->deploy(routes[i], control);
    if (!deployed && !lacks_room(deployed)) return deployed;
    if (report) report = std::move(deployed);
  }
  return report;
}

}  // namespace

TaskHost::TaskHost(const LoadedModel& loaded, Transport& transport, TaskHostOptions options)
    : loaded_(loaded),
      transport_(transport),
      options_(std::move(options)),
      switching_(options_.switching ? std::make_shared<adapt::SwitchingExecutor>(*options_.switching) : nullptr) {}

Result<DeployReport> TaskHost::apply(const std::vector<ModelRoute>& routes, const Cluster& cluster, const Control& control) {
  const auto previous = hedged();
  Replicas replicas;
  // On the same nodes the replicas stay, with their gates' state, and each node exchanges the shares of the two plans itself.
  if (!is_on_standby_ && std::ranges::equal(routes_, routes, is_on_same_nodes)) {
    const MutexLock lock(mutex_);
    replicas = replicas_;
  }
  const bool is_new = replicas.empty();
  for (std::size_t i = 0; is_new && i < routes.size(); ++i) {
    TIDELINE_TRY(replicas.emplace_back(), ModelExecutor::make(loaded_, cluster, transport_, options_.model, routes[i]));
  }
  Result<DeployReport> report = deploy_all(replicas, routes, control);
  // A later replica may have returned the share that an earlier one needs.
  if (lacks_room(report) && !is_new && routes.size() > 1) report = deploy_all(replicas, routes, control);
  // The present routes hold the shares. They give way only now, so that the next attempt has nothing left to upload.
  if (lacks_room(report) && (is_new || routes.size() > 1) && retire()) has_given_way_ = true;
  if (!report) return report;
  if (!std::exchange(has_given_way_, false))
    for (std::size_t i = 0; i < routes.size(); ++i) TIDELINE_CHECK_OK(warm_up(*replicas[i], routes[i], control.cancel));
  auto next = std::make_shared<adapt::Route>(adapt::Route{.id = ++installations_, .executor = replicas.front()});
  if (replicas.size() > 1) {
    std::vector<std::uint32_t> turns;
    for (const ModelRoute& route : routes) turns.push_back(std::get<PlanRoute>(route).turns);
    next->executor =
        std::make_shared<ReplicaExecutor>(std::vector<std::shared_ptr<Executor>>(replicas.begin(), replicas.end()), turns);
  }
  if (is_new)
    adopt(std::move(replicas));
  else
    next->abort = installed_->abort;
  const auto replaced = std::exchange(installed_, std::move(next));
  if (switching_) switching_->set_routes({installed_});
  routes_ = routes;
  if (is_new && replaced) abort_draining_ = replaced->abort;
  // The standbys have no share, so the new routes could starve the requests that they have left.
  if (std::exchange(is_on_standby_, false) && replaced && switching_->traffic().in_flight > 1) replaced->abort.cancel();
  // Otherwise their last request would wait for that.
  for (const auto& both : previous) both->end_trials();
  return report;
}

Status TaskHost::warm_up(ModelExecutor& replica, const ModelRoute& route, const CancelToken& cancel) const {
  const auto* const next = std::get_if<PlanRoute>(&route);
  // A destination could not tell the sample's result from that of a frame.
  if (next != nullptr && next->plan.result_to.is_node()) return {};
  // A warm-up would only delay the requests that the same engine is running, and use up their share.
  const auto is_warm = [&](const ModelRoute& present) {
    const auto* const was = std::get_if<PlanRoute>(&present);
    if (next == nullptr || was == nullptr) return false;
    return (was->plan == next->plan && was->shares != next->shares) ||
           (was->standby && was->standby->plan.route == next->plan.route);
  };
  if (!options_.warm_up || std::ranges::any_of(routes_, is_warm)) return {};
  InferRequest request = *options_.warm_up;
  request.cancel = cancel;
  for (int n = 0; n < (installations_ == 0 ? kWarmUps : 1); ++n) TIDELINE_CHECK_OK(replica.warm_up(request));
  return {};
}

void TaskHost::adopt(Replicas replicas) {
  const MutexLock lock(mutex_);
  for (const auto& replica : replicas_) add_counts(earlier_gates_, replica->tally().counts());
  // The previous ones are destroyed after the lock.
  replicas_.swap(replicas);
}

std::shared_ptr<const adapt::Route> TaskHost::retire() {
  if (switching_) switching_->set_routes({});
  routes_.clear();
  adopt({});
  if (installed_) abort_draining_ = installed_->abort;
  // The standbys have no share, so their requests might hold the routes' shares for long.
  if (is_on_standby_) abort_draining_.cancel();
  return std::exchange(installed_, nullptr);
}

std::vector<std::shared_ptr<adapt::SwitchingExecutor>> TaskHost::hedged() const {
  std::vector<std::shared_ptr<adapt::SwitchingExecutor>> all;
  const MutexLock lock(mutex_);
  for (const auto& replica : replicas_)
    if (auto both = replica->hedged()) all.push_back(std::move(both));
  return all;
}

bool TaskHost::has_lost_route() const {
  return !switching_->active() || std::ranges::any_of(hedged(), &adapt::SwitchingExecutor::has_lost_route);
}

void TaskHost::abort() {
  abort_draining_.cancel();
  const auto standbys = hedged();
  for (const auto& both : standbys) both->abort(0);
  is_on_standby_ = !standbys.empty() && standbys.size() == routes_.size() &&
                   std::ranges::all_of(standbys, [](const auto& both) { return both->active().has_value(); });
  if (is_on_standby_) return;
  if (const auto route = retire()) route->abort.cancel();
}

std::shared_ptr<Executor> stream_over(std::shared_ptr<Executor> routes, std::vector<StateSlot> state,
                                      const ModelSignature& signature, std::optional<cascade::Cascade> second,
                                      std::shared_ptr<RecurrentStates> states) {
  // In front of the retries and of every plan, so that the state survives both.
  if (!state.empty())
    routes = std::make_shared<StatefulExecutor>(std::move(routes), std::move(state), kStateBytesMax, std::move(states));
  if (!second) return routes;
  return std::make_shared<cascade::CascadeExecutor>(std::move(routes), signature, std::move(*second));
}

std::shared_ptr<Executor> TaskHost::open_stream(std::optional<cascade::Cascade> second,
                                                std::shared_ptr<RecurrentStates> states) const {
  const ModelSignature signature = second ? signature_of(loaded_) : ModelSignature();
  return stream_over(switching_ ? switching_ : installed_->executor,
                     options_.keeps_state ? state_slots(loaded_) : std::vector<StateSlot>(), signature, std::move(second),
                     std::move(states));
}

cascade::SecondModel TaskHost::as_second() const {
  return {.inputs = input_template(loaded_),
          .signature = std::make_shared<const ModelSignature>(signature_of(loaded_)),
          .takes_pixels = takes_pixels(),
          .run = [executor = open_stream()](const InferRequest& request) { return executor->run(request); }};
}

std::shared_ptr<ModelExecutor> TaskHost::model() const {
  const MutexLock lock(mutex_);
  return replicas_.front();
}

bool TaskHost::takes_pixels() const {
  const MutexLock lock(mutex_);
  return !replicas_.empty() && std::ranges::all_of(replicas_, &ModelExecutor::takes_pixels);
}

std::vector<GateCount> TaskHost::gates() const {
  const MutexLock lock(mutex_);
  std::vector<GateCount> sum = earlier_gates_;
  for (const auto& replica : replicas_) add_counts(sum, replica->tally().counts());
  return sum;
}

std::vector<std::string> TaskHost::notes() const {
  const MutexLock lock(mutex_);
  std::vector<std::string> all;
  for (const auto& replica : replicas_)
    for (std::string& note : replica->notes()) all.push_back(std::move(note));
  return all;
}

}  // namespace tideline
