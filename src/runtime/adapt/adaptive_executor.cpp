#include "runtime/adapt/adaptive_executor.h"

#include <algorithm>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "core/base/error_kinds.h"
#include "core/base/frozen_costs.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/codec/video.h"
#include "net/client/uploads.h"
#include "runtime/adapt/model_replanner.h"

namespace tideline::adapt {
namespace {

using AdaptClock = std::chrono::steady_clock;

constexpr Millis kStepPeriodMax{100};
constexpr double kStepsPerInterval = 20;
// Between two steps. The estimator takes only their median.
constexpr std::size_t kSamplesMax = 1024;

Nanos nanos_of(Millis time) { return std::chrono::duration_cast<Nanos>(time); }

Error no_thread() { return {ErrorCode::kOverloaded, "out of memory or threads"}; }

std::string log_prefix(const AdaptiveOptions& options) { return options.name.empty() ? "" : options.name + ": "; }

// Not a refusal of the source, without which no plan runs, and no error of the plan itself.
bool is_server_refusal(const Error& error, const AdaptiveOptions& options) {
  if (error.code == ErrorCode::kInvalidArgument && error.reason == ErrorReason::kNone) return false;
  // The caller makes an automatic plan again, without that node or without the video that it lacks.
  if (error.reason == ErrorReason::kMissingFeature && std::dynamic_pointer_cast<ModelReplanner>(options.planner)) return false;
  const std::size_t node = node_index(options.cluster, error.node);
  return node < options.cluster.nodes.size() && node != static_cast<std::size_t>(options.cluster.source);
}

}  // namespace

AdaptiveExecutor::AdaptiveExecutor(Transport& transport, AdaptiveOptions options)
    : options_(std::move(options)),
      transport_(transport),
      prober_(transport, options_.cluster),
      conditions_(nominal_conditions(options_.cluster)),
      sample_(options_.sample),
      offers_(options_.cluster, options_.standbys),
      dispatcher_(transport.shared<dispatch::DispatchHub>(), dispatch_options()) {}

dispatch::DispatchOptions AdaptiveExecutor::dispatch_options() {
  dispatch::DispatchOptions dispatching{.log_prefix = log_prefix(options_),
                                        .on_failure = [this](const Route& route, const Error& error) { fail(route.id, error); },
                                        .on_result = std::bind_front(&AdaptiveExecutor::observe, this)};
  if (options_.choose)
    dispatching.choose = [this](const InferRequest& request, std::span<const PlanId> plans) {
      const Lock lock(mutex_);
      return options_.choose(request, plans, conditions_);
    };
  return dispatching;
}

void AdaptiveExecutor::observe(const Route& route, const InferRequest& request, const InferResponse& response,
                               std::uint32_t others) {
  std::vector<Sample> samples = options_.observe ? options_.observe(route.plan, response, others) : std::vector<Sample>();
  const Lock lock(mutex_);
  // A standby yields to all other work, so its time can show only that a node is faster than believed.
  if (request.spare_rank > 0)
    std::erase_if(samples, [&](const Sample& sample) {
      return sample.kind == Sample::Kind::kSlowdown &&
             (sample.index >= conditions_.nodes.size() || sample.value >= conditions_.nodes[sample.index].slowdown);
    });
  // Borrowed inputs end with their request.
  if (!options_.sample && !request.frame.is_video && request.inputs.use_count() > 0) sample_ = request.inputs;
  if (next_.samples.size() < kSamplesMax) next_.samples.insert(next_.samples.end(), samples.begin(), samples.end());
  latest_ = std::move(samples);
}

AdaptiveExecutor::~AdaptiveExecutor() {
  stop_.cancel();
  pool_.finish();
}

Result<std::shared_ptr<AdaptiveExecutor>> AdaptiveExecutor::open(Transport& transport, AdaptiveOptions options,
                                                                 const CancelToken& cancel) {
  std::shared_ptr<AdaptiveExecutor> executor(new AdaptiveExecutor(transport, std::move(options)));
  TIDELINE_CHECK_OK(executor->begin(cancel));
  return executor;
}

void AdaptiveExecutor::add_route(InstallId id, PlanId plan, std::shared_ptr<Executor> executor) {
  Route route{.id = id, .plan = plan, .executor = std::move(executor), .name = options_.planner->name(plan)};
  if (options_.add_cuts) options_.add_cuts(route);
  installed_[id] = std::make_shared<Route>(std::move(route));
}

Status AdaptiveExecutor::begin(const CancelToken& cancel) {
  ControlState state(options_.cluster, options_.control);
  // The controller installs the better plan as it does any other.
  if (auto local = options_.meanwhile ? options_.install(*options_.meanwhile, cancel) : Error{}) {
    log(LogLevel::kInfo, fmt::format("{}starting with '{}' while the model is uploaded", log_prefix(options_),
                                     options_.planner->name(*options_.meanwhile)));
    const InstallId id = state.adopt(*options_.meanwhile);
    add_route(id, *options_.meanwhile, std::move(*local));
    offer({id}, {});
    transport_.shared<Uploads>().run_in_background();
    return pool_.post([this, state] { control(state); }) ? Status() : no_thread();
  }
  auto first = options_.install(options_.first, cancel);
  const bool has_others = options_.control.keeps_all && !first && first.error().code == ErrorCode::kOverloaded;
  if (!first && !is_unreachable(first.error()) && !has_others && !is_server_refusal(first.error(), options_))
    return std::move(first).error();
  if (first) {
    add_route(state.adopt(options_.first), options_.first, std::move(*first));
  } else {
    state.note_refusal(options_.first, first.error().message, AdaptClock::now() - began_);
  }
  if (!pool_.post([this, state] { control(state); })) return no_thread();
  Lock lock(mutex_);
  if (!has_settled_.wait(lock, cancel.source().get_token(), [&] { return is_settled_; }))
    return Error{ErrorCode::kCancelled, "interrupted"};
  lock.unlock();
  if (!active() && !first) return std::move(first).error();
  transport_.shared<Uploads>().run_in_background();
  return {};
}

void AdaptiveExecutor::control(ControlState state) {
  const Nanos period = nanos_of(std::min(kStepPeriodMax, options_.control.switch_interval / kStepsPerInterval));
  auto traffic = dispatcher_.traffic();
  while (true) {
    Lock lock(mutex_);
    has_news_.wait_for(lock, stop_.source().get_token(), period, [&] { return is_urgent_; });
    if (stop_.cancelled()) return;
    is_urgent_ = false;
    Observation seen = std::exchange(next_, {});
    lock.unlock();
    seen.now = AdaptClock::now() - began_;
    const auto before = std::exchange(traffic, dispatcher_.traffic());
    const std::uint64_t refused = refused_.exchange(0);
    seen.has_losses = refused > 0 || traffic.lost > before.lost;
    if (costs_are_frozen())
      seen.samples.clear();
    else
      seen.requests = refused + traffic.started - before.started;
    // On a copy: a step that runs out of memory must not end the adaptation.
    guarded("adapting the plan", [&] {
      Decision decision = step(state, seen, *options_.planner);
      offer(decision.routes, decision.facts);
      {
        const Lock writing(mutex_);
        conditions_ = decision.state.conditions;
      }
      state = std::move(decision.state);
      for (const Action& action : decision.actions) perform(action, state.conditions);
    });
    lock.lock();
    is_settled_ = is_settled_ || state.is_settled();
    has_settled_.notify_all();
  }
}

void AdaptiveExecutor::offer(const std::vector<InstallId>& routes, const std::map<InstallId, RouteFacts>& facts) {
  std::vector<Route> offered;
  for (dispatch::RouteOffer& route : offers_.follow(routes, facts)) {
    route.terms.cuts = installed_.at(route.id)->terms.cuts;
    offered.emplace_back(*installed_.at(route.id)).terms = std::move(route.terms);
  }
  dispatcher_.offer(offers_.contract(), std::move(offered));
}

void AdaptiveExecutor::log_action(LogLevel level, std::string_view verb, const Action& action) const {
  log(level, fmt::format("{}{} '{}': {}", log_prefix(options_), verb, options_.planner->name(action.plan), action.why));
}

void AdaptiveExecutor::log_fail_over(const Action& action) const {
  // The controller takes a standby without trying it, and its probes cannot tell a dead source from dead links.
  ClusterClient client(transport_, options_.cluster);
  const auto source = client.peer(static_cast<std::size_t>(options_.cluster.source), {kNoDeadline, stop_});
  if (source || !is_unreachable(source.error())) return log_action(LogLevel::kWarning, "failing over to", action);
  log(LogLevel::kWarning,
      fmt::format("{}no plan can run without the source node: {}", log_prefix(options_), source.error().message));
}

void AdaptiveExecutor::perform(const Action& action, const Conditions& conditions) {
  const auto in_background = [&](std::function<void()> job) {
    const auto lost = [this, action] {
      if (action.kind != Action::Kind::kProbe) return fail(action.installation, no_thread());
      // Our own failure says nothing about the link.
      notify([&](Observation& seen) { seen.links.push_back({action.link, conditions_.links[action.link].is_up}); });
    };
    if (!pool_.post([job = std::move(job), lost] {
          if (!guarded("adapting the plan", job)) lost();
        }))
      lost();
  };
  std::shared_ptr<Route> installed;
  if (action.kind != Action::Kind::kProbe) {
    if (action.kind == Action::Kind::kInstall) add_route(action.installation, action.plan, nullptr);
    installed = installed_.at(action.installation);
    if (action.kind == Action::Kind::kDrain || action.kind == Action::Kind::kAbort) installed_.erase(action.installation);
  }
  switch (action.kind) {
    case Action::Kind::kProbe: return in_background([this, action, conditions] { probe(action, conditions); });
    case Action::Kind::kTrial: return in_background([this, installed] { try_out(*installed, true); });
    case Action::Kind::kInstall:
      log_action(LogLevel::kDebug, "installing", action);
      return in_background([this, installed] { install(*installed); });
    case Action::Kind::kAbort: installed->abort.cancel(); [[fallthrough]];
    case Action::Kind::kDrain: return log_action(LogLevel::kDebug, "removing", action);
    case Action::Kind::kSwitch: break;
  }
  if (!action.from) return;
  Recorded recorded{.done = {.at = AdaptClock::now() - began_,
                             .from = options_.planner->name(*action.from),
                             .to = options_.planner->name(action.plan),
                             .why = action.why,
                             .is_fail_over = action.is_fail_over},
                    .from = action.from_installation};
  {
    const Lock lock(mutex_);
    switches_.push_back(std::move(recorded));
    if (switches_.size() > kSwitchesKept) switches_.pop_front();
  }
  // Requests have the new routes already, and do not wait for this.
  if (action.is_fail_over)
    log_fail_over(action);
  else
    log_action(LogLevel::kInfo, "switching to", action);
}

void AdaptiveExecutor::install(Route& installed) {
  {
    const auto stopping = stop_.watch([&] { installed.abort.cancel(); });
    auto executor = options_.install(installed.plan, installed.abort);
    if (!executor) return fail(installed.id, executor.error());
    installed.executor = std::move(*executor);
  }
  try_out(installed, false);
}

void AdaptiveExecutor::try_out(const Route& installed, bool is_measured) {
  const auto stopping = stop_.watch([&] { installed.abort.cancel(); });
  Lock lock(mutex_);
  const SharedInputs sample = sample_;
  lock.unlock();
  const dispatch::DispatchExecutor::Traffic before = dispatcher_.traffic();
  std::vector<Sample> samples;
  if (sample) {
    const auto response =
        installed.executor->run({.inputs = sample, .frame = {.arrived = AdaptClock::now()}, .cancel = installed.abort});
    if (!response) return fail(installed.id, response.error());
    const auto others = static_cast<std::uint32_t>(before.in_flight + (dispatcher_.traffic().started - before.started));
    if (is_measured && options_.observe) samples = options_.observe(installed.plan, *response, others);
    // Where requests of another plan run, the trial has waited for them, which would count as other callers' work.
    const Lock reading(mutex_);
    for (const Sample& known : latest_)
      if (others > 0 && known.kind == Sample::Kind::kSlowdown)
        std::erase_if(samples, [&](const Sample& own) { return own.kind == known.kind && own.index == known.index; });
  }
  notify([&](Observation& seen) {
    seen.samples.insert(seen.samples.end(), samples.begin(), samples.end());
    seen.ready.push_back(installed.id);
  });
}

void AdaptiveExecutor::probe(const Action& action, const Conditions& conditions) {
  const double nominal = options_.cluster.links[action.link].bytes_per_s;
  std::vector<bool> usable;
  for (const LinkCondition& link : conditions.links) usable.push_back(link.is_up);
  const LinkReading reading =
      prober_.probe({.link = action.link,
                     .usable = std::move(usable),
                     .expected_bytes_per_s = action.measures ? nominal * conditions.links[action.link].bandwidth : 0,
                     .timeout = nanos_of(action.timeout),
                     .cancel = stop_});
  notify([&](Observation& seen) {
    seen.links.push_back({action.link, reading.is_up, reading.busy, reading.bytes});
    for (const Sample& sample : samples_of(options_.cluster.links[action.link], action.link, reading))
      seen.samples.push_back(sample);
  });
}

void AdaptiveExecutor::notify(const std::function<void(Observation&)>& add) {
  const Lock lock(mutex_);
  add(next_);
  is_urgent_ = true;
  has_news_.notify_all();
}

void AdaptiveExecutor::fail(InstallId installation, const Error& error) {
  notify([&](Observation& seen) { seen.failures.push_back({installation, error.message}); });
}

AdaptReport AdaptiveExecutor::report() const {
  Lock lock(mutex_);
  AdaptReport report{.conditions = conditions_, .began = began_};
  const std::deque<Recorded> switches = switches_;
  lock.unlock();
  report.retries = dispatcher_.traffic().retries;
  report.hedges = dispatcher_.traffic().hedges;
  for (const Recorded& recorded : switches) {
    report.switches.push_back(recorded.done);
    report.switches.back().downtime = dispatcher_.downtime(recorded.from);
  }
  return report;
}

}  // namespace tideline::adapt
