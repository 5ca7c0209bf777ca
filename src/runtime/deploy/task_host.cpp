#include "runtime/deploy/task_host.h"

#include <algorithm>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/base/refusals.h"
#include "planning/choose/other_cuts.h"
#include "planning/choose/placement_text.h"
#include "runtime/cascade/cascade_executor.h"
#include "runtime/deploy/kept_request.h"
#include "runtime/deploy/loss_check.h"

namespace tideline {
namespace {

// Before the first request. Later there is one, since requests wait behind it.
constexpr int kWarmUps = 2;
// A task with a second route waits for a warm-up only this long, or this multiple of the route's latency.
constexpr Millis kWarmUpWaitMin{1000};
constexpr double kWarmUpLatencies = 3;

const Plan* plan_in(const ModelRoute& route) {
  const auto* const planned = std::get_if<PlanRoute>(&route);
  return planned != nullptr ? &planned->plan : nullptr;
}

// Whether `next` reserves compute time on a node of `present`.
bool computes_on_route(const ModelRoute& present, const ModelRoute& next) {
  const auto* const planned = std::get_if<PlanRoute>(&next);
  return planned != nullptr && plan_in(present) != nullptr && std::ranges::any_of(planned->shares, [&](const auto& entry) {
           return entry.second.compute_ppm > 0 && std::ranges::count(plan_in(present)->route, entry.first) > 0;
         });
}

bool has_same_plan(const ModelRoute& present, const ModelRoute& next) {
  return plan_in(present) != nullptr && plan_in(next) != nullptr && *plan_in(present) == *plan_in(next);
}

bool is_on_same_nodes(const ModelRoute& present, const ModelRoute& next) {
  const Plan *const was = plan_in(present), *const now = plan_in(next);
  return was != nullptr && now != nullptr && was->route == now->route && was->tiling == now->tiling;
}

bool lacks_room(const Result<DeployReport>& report) { return !report && lacks_capacity(report.error()); }

// Whether the route may hold what the failed deployment lacks.
bool may_be_in_the_way(const ModelRoute& route, const Result<DeployReport>& report, const Cluster& cluster) {
  if (!lacks_room(report)) return false;
  std::vector<std::string> names;
  for (const Node& node : cluster.nodes) names.push_back(node.name);
  const std::optional<std::size_t> node = failed_among(report.error(), names);
  const Plan* const plan = plan_in(route);
  return !node || plan == nullptr || plan->tiling || std::ranges::count(plan->route, names[*node]) > 0;
}

// A route as the dispatcher sees it: the gates at the source stand in front of that.
class Ungated final : public Executor {
 public:
  explicit Ungated(std::shared_ptr<ModelExecutor> model) : model_(std::move(model)) {}
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override {
    return streams::start_keeping(model_->ungated(), request);
  }
  std::uint32_t max_in_flight() const override { return model_->max_in_flight(); }

 private:
  const std::shared_ptr<ModelExecutor> model_;
};

}  // namespace

// The gates at the source and the loss check, in front of the dispatcher. They see each frame once, on whichever route.
class TaskHost::Gated final : public Executor {
 public:
  explicit Gated(const TaskHost& host) : host_(host), dispatcher_(host.options_.model.watched(host.dispatcher_)) {}

  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override {
    if (const auto& check = host_.options_.model.loss_check) host_.dispatcher_->disable(check->withdrawn());
    MutexLock lock(host_.mutex_);
    const std::shared_ptr<SourceGates> gates = host_.source_gates_;
    lock.unlock();
    TIDELINE_TRY(auto pending, gates ? gates->start(dispatcher_, request) : dispatcher_->start(request));
    return std::unique_ptr<Pending>(std::make_unique<Counted>(host_, std::move(pending)));
  }
  std::uint32_t max_in_flight() const override { return dispatcher_->max_in_flight(); }

 private:
  struct Counted final : Pending {
    Counted(const TaskHost& owner, std::unique_ptr<Pending> started) : host(owner), pending(std::move(started)) {}
    Result<InferResponse> wait() override {
      Result<InferResponse> response = pending->wait();
      if (response) host.tally_of(std::exchange(response->plan, 0))->add(*response);
      return response;
    }
    const TaskHost& host;
    const std::unique_ptr<Pending> pending;
  };
  const TaskHost& host_;
  const std::shared_ptr<Executor> dispatcher_;
};

TaskHost::TaskHost(const LoadedModel& loaded, Transport& transport, TaskHostOptions options)
    : loaded_(loaded),
      transport_(transport),
      options_(std::move(options)),
      dispatcher_(options_.dispatch ? std::make_shared<dispatch::DispatchExecutor>(transport.shared<dispatch::DispatchHub>(),
                                                                                   *options_.dispatch)
                                    : nullptr) {
  if (options_.model.account.id == 0) options_.model.account.id = wire::account_of(wire::random_session_id());
}

TaskHost::Routes TaskHost::installed() const {
  const MutexLock lock(mutex_);
  return routes_;
}

TaskHost::Routes TaskHost::match(const std::vector<ModelRoute>& routes, std::size_t planned) const {
  Routes present = installed();
  Routes next(routes.size());
  std::set<std::uint64_t> replicas;
  // On the same nodes the session stays, with its connections.
  for (const auto is_match : {has_same_plan, is_on_same_nodes})
    for (std::size_t i = 0; i < routes.size(); ++i) {
      const auto found = std::ranges::find_if(present, [&](const Installed& one) { return is_match(one.route, routes[i]); });
      if (next[i].model || found == present.end() || (i < planned && !replicas.insert(found->replica).second)) continue;
      next[i] = std::move(*found);
      next[i].is_lost = next[i].is_lost || dispatcher_->has_failed(next[i].offered.id);
      present.erase(found);
    }
  for (std::size_t i = 0; i < routes.size(); ++i) {
    if (next[i].model) continue;
    if (i >= planned) next[i].replica = next.front().replica;
    while (i < planned && !replicas.insert(next[i].replica).second) ++next[i].replica;
  }
  return next;
}

void TaskHost::yield_shares(std::size_t planned, Routes& next, const std::vector<ModelRoute>& routes, const Error& refusal,
                            const Cluster& cluster) {
  const auto standbys = next.begin() + static_cast<std::ptrdiff_t>(planned);
  for (const Installed& present : installed()) {
    const auto stays = std::ranges::find(next, present.model, &Installed::model);
    if (stays < standbys || !may_be_in_the_way(present.route, refusal, cluster)) continue;
    const auto heir = std::ranges::find(next.begin(), standbys, present.replica, &Installed::replica);
    const auto* const wanted =
        heir == standbys ? nullptr : std::get_if<PlanRoute>(&routes[static_cast<std::size_t>(heir - next.begin())]);
    present.model->client().yield_shares(wanted != nullptr ? wanted->shares : NodeShares());
    if (stays != next.end()) stays->has_its_shares = false;
    const MutexLock lock(mutex_);
    std::ranges::find(routes_, present.model, &Installed::model)->has_its_shares = false;
  }
}

Result<DeployReport> TaskHost::deploy(Installed& installed, const ModelRoute& route, const Cluster& cluster,
                                      const Control& control) {
  const bool is_same = !installed.is_lost && has_same_plan(installed.route, route);
  if (is_same && installed.has_its_shares && std::get<PlanRoute>(installed.route).shares == std::get<PlanRoute>(route).shares)
    return DeployReport();
  if (!installed.model) {
    ModelExecutorOptions own = options_.model;
    own.account.id += installed.replica;
    TIDELINE_TRY(installed.model, ModelExecutor::make(loaded_, cluster, transport_, own, route));
    // Their state outlives the routes.
    if (dispatcher_) options_.model.source_gates = installed.model->source_gates();
  }
  // A working route that only changes its cut keeps its requests, and a warm-up would make them late on a full node.
  const bool stays_warm = installed.is_warm && !installed.is_lost;
  // Until it has succeeded, the nodes may have either plan.
  installed.is_lost = installed.is_lost || !is_same;
  installed.has_its_shares = false;
  // A standby has other caches.
  const bool keeps_stages = is_same && (loaded_.gates.empty() || std::get<PlanRoute>(installed.route).stands_in_for ==
                                                                     std::get<PlanRoute>(route).stands_in_for);
  TIDELINE_TRY(const bool is_reserved,
               keeps_stages ? installed.model->client().reserve(std::get<PlanRoute>(route).shares, control.cancel) : false);
  TIDELINE_TRY(const DeployReport report, is_reserved ? DeployReport() : installed.model->deploy(route, control));
  installed.route = route;
  installed.is_lost = false;
  installed.has_its_shares = true;
  if (is_same) return report;
  installed.is_warm = stays_warm;
  installed.offered.id = ++last_id_;
  installed.offered.plan = static_cast<std::uint32_t>(last_id_);
  installed.offered.executor = std::make_shared<Ungated>(installed.model);
  if (const Plan* const plan = plan_in(route); plan != nullptr && dispatcher_)
    installed.offered.name = route_text(cluster, *plan);
  if (const Plan* const plan = plan_in(route); plan != nullptr && installed.model->allows_other_cuts())
    installed.offered.install_cut = [model = installed.model, planned = *plan](const dispatch::CutTerms& cut,
                                                                               dispatch::Route& copy, const CancelToken& cancel) {
      return model->install_cut(with_last_cut(planned, cut.blocks, cut.codec), model->cluster(), copy, cancel);
    };
  return report;
}

Result<DeployReport> TaskHost::deploy_first(std::size_t count, Routes& next, const std::vector<ModelRoute>& routes,
                                            const Cluster& cluster, const Control& control) {
  Result<DeployReport> report = DeployReport();
  for (std::size_t i = 0; i < count; ++i) {
    Result<DeployReport> deployed = deploy(next[i], routes[i], cluster, control);
    if (!deployed && !lacks_room(deployed)) return deployed;
    if (report) report = std::move(deployed);
  }
  return report;
}

Result<DeployReport> TaskHost::apply(const std::vector<ModelRoute>& routes, const Cluster& cluster, const Control& control,
                                     DispatchTerms terms) {
  terms.routes.resize(routes.size());
  const auto is_planned = [](const dispatch::RouteTerms& route) { return route.share > 0; };
  const auto needed = static_cast<std::size_t>(std::max<std::ptrdiff_t>(1, std::ranges::count_if(terms.routes, is_planned)));
  Routes next = match(routes, needed);
  Result<DeployReport> report = deploy_first(needed, next, routes, cluster, control);
  if (!report && is_share_refused(report.error()) && (needed > 1 || !installed().empty())) {
    yield_shares(needed, next, routes, report.error(), cluster);
    report = deploy_first(needed, next, routes, cluster, control);
  }
  const bool skips_warm_up = report && std::exchange(has_given_way_, false);
  for (std::size_t i = 0; report && !skips_warm_up && i < needed; ++i) {
    const Millis wait = std::max(kWarmUpWaitMin, kWarmUpLatencies * terms.routes[i].latency);
    const Status warmed = warm_up(next[i], routes.size() > 1 ? std::chrono::ceil<Nanos>(wait) : Nanos::max(), control.cancel);
    // The dispatcher gives a slow route only what it can carry, and the others the rest.
    if (!warmed && (routes.size() == 1 || warmed.error().code != ErrorCode::kDeadlineExceeded)) report = warmed.error();
  }
  if (!report) {
    keep_after_failure(next, report, cluster);
    return report;
  }
  has_run_ = true;
  contract_ = std::move(terms.contract);
  for (std::size_t i = 0; i < routes.size(); ++i) next[i].offered.terms = terms.routes[i];
  adopt(next);
  std::string note;
  for (std::size_t i = needed; i < routes.size(); ++i) {
    const Result<DeployReport> deployed = deploy(next[i], routes[i], cluster, control);
    if (deployed) continue;
    next[i] = {};
    if (!control.cancel.cancelled()) note = "requests are not hedged: " + deployed.error().message;
  }
  if (needed < routes.size()) adopt(next);
  const MutexLock lock(mutex_);
  if (std::exchange(standby_note_, note) != note && !note.empty()) log(LogLevel::kWarning, note);
  return report;
}

void TaskHost::keep_after_failure(const Routes& next, const Result<DeployReport>& report, const Cluster& cluster) {
  Routes kept;
  for (Installed& present : installed()) {
    const auto changed = std::ranges::find(next, present.model, &Installed::model);
    // The present routes give way only now, so that the next attempt has nothing left to upload.
    if (changed == next.end() && !is_share_refused(report.error()) && may_be_in_the_way(present.route, report, cluster)) {
      has_given_way_ = true;
      continue;
    }
    if (changed != next.end()) present = *changed;
    kept.push_back(std::move(present));
  }
  adopt(std::move(kept));
}

Status TaskHost::warm_up(Installed& installed, Nanos timeout_max, const CancelToken& cancel) const {
  const Plan* const plan = plan_in(installed.route);
  // A destination could not tell the sample's result from that of a frame.
  if (!options_.warm_up || installed.is_warm || (plan != nullptr && plan->result_to.is_node())) return {};
  // The task's share of that node has no room for a warm-up beside its requests.
  const auto competes = [&](const Installed& present) { return computes_on_route(present.route, installed.route); };
  if (std::ranges::any_of(this->installed(), competes)) return {};
  InferRequest request = *options_.warm_up;
  request.cancel = cancel;
  request.timeout = std::min<Nanos>(request.timeout, timeout_max);
  for (int n = 0; n < (has_run_ ? 1 : kWarmUps); ++n) TIDELINE_CHECK_OK(installed.model->warm_up(request));
  return {};
}

void TaskHost::adopt(Routes next) {
  std::erase_if(next, [](const Installed& one) { return one.offered.executor == nullptr; });
  std::vector<dispatch::Route> offered;
  for (Installed& one : next) {
    // A warm-up would only delay the requests that it is running by now.
    one.is_warm = true;
    offered.push_back(one.offered);
  }
  std::vector<CancelToken> draining;
  std::vector<std::shared_ptr<ModelExecutor>> replaced;
  {
    const MutexLock lock(mutex_);
    for (const Installed& one : routes_) {
      if (std::ranges::count(next, one.model, &Installed::model) > 0) continue;
      add_counts(earlier_gates_, one.model->tally()->counts());
      draining.push_back(one.offered.abort);
      if (!one.offered.abort.cancelled()) replaced.push_back(one.model);
    }
    if (!next.empty()) {
      source_gates_ = next.front().model->is_gated() ? next.front().model->source_gates() : nullptr;
      last_tally_ = next.front().model->tally();
    }
    // The previous ones are destroyed after the lock.
    routes_.swap(next);
  }
  if (!draining.empty()) abort_draining_ = std::move(draining);
  if (dispatcher_) dispatcher_->offer(contract_, std::move(offered));
  for (const auto& model : replaced) model->client().release_shares();
}

std::shared_ptr<GateTally> TaskHost::tally_of(std::uint32_t plan) const {
  const MutexLock lock(mutex_);
  const auto found = std::ranges::find(routes_, plan, [](const Installed& one) { return one.offered.plan; });
  return found != routes_.end() ? found->model->tally() : last_tally_;
}

bool TaskHost::has_lost_route() const {
  const Routes present = installed();
  const auto has_failed = [&](const Installed& one) { return dispatcher_->has_failed(one.offered.id); };
  return present.empty() || std::ranges::any_of(present, has_failed);
}

void TaskHost::mark_lost() {
  const MutexLock lock(mutex_);
  for (Installed& one : routes_) one.is_lost = true;
}

void TaskHost::abort(const std::vector<Plan>& working) {
  for (const CancelToken& draining : abort_draining_) draining.cancel();
  Routes kept;
  for (Installed& one : installed()) {
    if (const Plan* const plan = plan_in(one.route); plan != nullptr && std::ranges::count(working, *plan) > 0)
      kept.push_back(std::move(one));
    else
      dispatcher_->abort(one.offered.id);
  }
  adopt(std::move(kept));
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
  return stream_over(dispatcher_ ? std::shared_ptr<Executor>(std::make_shared<Gated>(*this)) : model(),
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
  return routes_.front().model;
}

bool TaskHost::takes_pixels() const {
  const MutexLock lock(mutex_);
  return !routes_.empty() && std::ranges::all_of(routes_, &ModelExecutor::takes_pixels, &Installed::model);
}

std::vector<GateCount> TaskHost::gates() const {
  const MutexLock lock(mutex_);
  std::vector<GateCount> sum = earlier_gates_;
  for (const Installed& one : routes_) add_counts(sum, one.model->tally()->counts());
  return sum;
}

std::vector<std::string> TaskHost::notes() const {
  std::vector<std::string> all;
  if (const auto standby = dispatcher_ ? dispatcher_->standby_in_use() : std::nullopt)
    all.push_back(fmt::format("its route is overdue, and results come from the standby '{}'", *standby));
  const MutexLock lock(mutex_);
  if (!standby_note_.empty()) all.push_back(standby_note_);
  for (const Installed& one : routes_)
    for (std::string& note : one.model->notes()) all.push_back(std::move(note));
  return all;
}

}  // namespace tideline
