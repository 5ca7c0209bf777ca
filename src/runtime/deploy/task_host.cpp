#include "runtime/deploy/task_host.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/error_reason.h"
#include "core/base/log.h"
#include "planning/choose/other_cuts.h"
#include "planning/choose/placement_text.h"
#include "runtime/cascade/cascade_executor.h"
#include "runtime/deploy/kept_request.h"
#include "runtime/deploy/loss_check.h"

namespace tideline {
namespace {

// Before the first request. Later there is one, since requests wait behind it.
constexpr int kWarmUps = 2;
// A task with a second route or no reservation waits for a warm-up only this long, or this multiple of the route's latency.
constexpr Millis kWarmUpWaitMin{1000};
constexpr double kWarmUpLatencies = 3;

RouteOrder::Route ordered_route(const ModelRoute& route) {
  const auto* const planned = std::get_if<PlanRoute>(&route);
  if (planned == nullptr) return {.wanted = {.warms = true}};
  const Plan& plan = planned->plan;
  const std::vector<std::string> nodes = plan.tiling ? std::vector<std::string>() : plan.route;
  // A destination could not tell the sample's result from that of a frame.
  return {.stages = plan,
          .wanted = {.path = fmt::to_string(fmt::join(nodes, "\n")),
                     .nodes = nodes,
                     .shares = planned->shares,
                     .warms = !plan.result_to.is_node()}};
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

Result<DeployReport> TaskHost::deploy(const dispatch::RouteAction& action, RouteSession& session, const ModelRoute& route,
                                      const Cluster& cluster, const Control& control) {
  std::shared_ptr<ModelExecutor>& model = session.model;
  if (!model) {
    ModelExecutorOptions own = options_.model;
    own.account.id += action.replica;
    TIDELINE_TRY(model, ModelExecutor::make(loaded_, cluster, transport_, own, route));
    session.client = {model, &model->client()};
    session.route.executor = std::make_shared<Ungated>(model);
    // Their state outlives the routes.
    if (dispatcher_) options_.model.source_gates = model->source_gates();
  }
  const auto* const planned = std::get_if<PlanRoute>(&route);
  if (planned == nullptr) return model->deploy(route, control);
  // A standby has other caches.
  const bool keeps_stages = action.keeps_plan && (loaded_.gates.empty() || session.stands_in_for == planned->stands_in_for);
  TIDELINE_TRY(const bool is_reserved, keeps_stages ? session.client->reserve(planned->shares, control.cancel) : false);
  TIDELINE_TRY(const DeployReport report, is_reserved ? DeployReport() : model->deploy(route, control));
  session.stands_in_for = planned->stands_in_for;
  if (dispatcher_) session.route.name = route_text(cluster, planned->plan);
  if (model->allows_other_cuts())
    session.route.install_cut = [model, plan = planned->plan](const dispatch::CutTerms& cut, dispatch::Route& copy,
                                                              const CancelToken& cancel) {
      return model->install_cut(with_last_cut(plan, cut.blocks, cut.codec), model->cluster(), copy, cancel);
    };
  return report;
}

Result<DeployReport> TaskHost::apply(const std::vector<ModelRoute>& routes, const Cluster& cluster, const Control& control,
                                     DispatchTerms terms) {
  terms.routes.resize(routes.size());
  DeployReport report;
  RouteOrder order{.contract = std::move(terms.contract), .dispatcher = dispatcher_};
  for (std::size_t i = 0; i < routes.size(); ++i) {
    RouteOrder::Route& route = order.routes.emplace_back(ordered_route(routes[i]));
    route.terms = terms.routes[i];
    route.wanted.is_planned = i == 0 || route.terms.share > 0;
    const bool is_unreserved = route.terms.latency > Millis(0) && !route.wanted.nodes.empty() && route.wanted.shares.empty();
    route.perform = [&, i, is_unreserved](const dispatch::RouteAction& action, RouteSession& session,
                                          const CancelToken& cancel) -> Status {
      const Millis wait = std::max(kWarmUpWaitMin, kWarmUpLatencies * terms.routes[i].latency);
      if (action.kind == dispatch::RouteAction::Kind::kWarm)
        return warm_up(*session.model, routes.size() > 1 || is_unreserved ? std::optional(wait) : std::nullopt, cancel);
      TIDELINE_TRY(const DeployReport deployed, deploy(action, session, routes[i], cluster, control));
      if (action.is_of_change) report = deployed;
      return {};
    };
  }
  TIDELINE_CHECK_OK(keeper_.apply(std::move(order), control.cancel));
  has_run_ = true;
  std::string note;
  for (const auto& [position, error] : keeper_.errors())
    if (!control.cancel.cancelled()) note = "requests are not hedged: " + error.message;
  const MutexLock lock(mutex_);
  if (std::exchange(standby_note_, note) != note && !note.empty()) log(LogLevel::kWarning, note);
  return report;
}

Status TaskHost::warm_up(ModelExecutor& model, std::optional<Millis> timeout_max, const CancelToken& cancel) const {
  if (!options_.warm_up) return {};
  InferRequest request = *options_.warm_up;
  request.cancel = cancel;
  if (timeout_max) request.timeout = std::min<Nanos>(request.timeout, std::chrono::ceil<Nanos>(*timeout_max));
  for (int n = 0; n < (has_run_ ? 1 : kWarmUps); ++n) {
    const auto response = model.warm_up(request);
    if (response) continue;
    // The dispatcher gives a slow route only what it can carry, and the others the rest.
    const Error& error = response.error();
    return error.reason == ErrorReason::kShed || (timeout_max && error.code == ErrorCode::kDeadlineExceeded) ? Status() : error;
  }
  return {};
}

void TaskHost::adopt(std::map<std::size_t, RouteSession>& offered) {
  Routes next;
  for (auto& [position, session] : offered) {
    session.route.plan = static_cast<std::uint32_t>(session.route.id);
    next.push_back(session);
  }
  const MutexLock lock(mutex_);
  for (const RouteSession& one : routes_)
    if (std::ranges::count(next, one.model, &RouteSession::model) == 0) add_counts(earlier_gates_, one.model->tally()->counts());
  if (!next.empty()) {
    source_gates_ = next.front().model->is_gated() ? next.front().model->source_gates() : nullptr;
    last_tally_ = next.front().model->tally();
  }
  routes_.swap(next);
}

std::shared_ptr<GateTally> TaskHost::tally_of(std::uint32_t plan) const {
  const MutexLock lock(mutex_);
  const auto found = std::ranges::find(routes_, plan, [](const RouteSession& one) { return one.route.plan; });
  return found != routes_.end() ? found->model->tally() : last_tally_;
}

bool TaskHost::has_lost_route() const {
  const MutexLock lock(mutex_);
  const auto has_failed = [&](const RouteSession& one) { return dispatcher_->has_failed(one.route.id); };
  return routes_.empty() || std::ranges::any_of(routes_, has_failed);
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
  return !routes_.empty() && std::ranges::all_of(routes_, &ModelExecutor::takes_pixels, &RouteSession::model);
}

std::vector<GateCount> TaskHost::gates() const {
  const MutexLock lock(mutex_);
  std::vector<GateCount> sum = earlier_gates_;
  for (const RouteSession& one : routes_) add_counts(sum, one.model->tally()->counts());
  return sum;
}

std::vector<std::string> TaskHost::notes() const {
  std::vector<std::string> all;
  if (const auto standby = dispatcher_ ? dispatcher_->standby_in_use() : std::nullopt)
    all.push_back(fmt::format("its route is overdue, and results come from the standby '{}'", *standby));
  const MutexLock lock(mutex_);
  if (!standby_note_.empty()) all.push_back(standby_note_);
  for (const RouteSession& one : routes_)
    for (std::string& note : one.model->notes()) all.push_back(std::move(note));
  return all;
}

}  // namespace tideline
