#include "runtime/adapt/adaptive_executor.h"

#include <algorithm>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/log.h"

namespace tideline::adapt {
namespace {

using AdaptClock = std::chrono::steady_clock;

constexpr Millis kStepPeriodMax{100};
constexpr double kStepsPerInterval = 20;
// Between two steps. The estimator takes only their median.
constexpr std::size_t kSamplesMax = 1024;

Nanos nanos_of(Millis time) { return std::chrono::duration_cast<Nanos>(time); }

Error no_thread() { return {ErrorCode::kOverloaded, "[adapt] out of memory or threads"}; }

// It has the code of damage in transit, and would fail on every route.
bool is_damaged_image(const Error& error) {
  return error.code == ErrorCode::kCorrupt && error.message.find("[image]") != std::string::npos;
}

bool is_unreachable(const Error& error) {
  return error.code == ErrorCode::kDisconnected || error.code == ErrorCode::kDeadlineExceeded;
}

}  // namespace

class AdaptiveExecutor::Request final : public Executor::Pending {
 public:
  Request(AdaptiveExecutor& owner, InferRequest request) : owner_(owner), request_(std::move(request)) {
    Lock lock(owner_.mutex_);
    others_ = owner_.in_flight_++;
    number_ = ++owner_.started_;
    if (!owner_.router_.routes().empty()) begin_attempt(lock);
  }
  ~Request() override {
    attempt_.reset();
    const Lock lock(owner_.mutex_);
    --owner_.in_flight_;
  }
  Request(const Request&) = delete;
  Request& operator=(const Request&) = delete;

  Result<InferResponse> wait() override {
    while (true) {
      if (!attempt_) TIDELINE_CHECK_OK(wait_for_route());
      Result<InferResponse> response = attempt_->pending ? (*attempt_->pending)->wait() : attempt_->pending.error();
      if (response) return finish(std::move(*response));
      if (request_.cancel.cancelled() || !is_route_failure(response.error().code) || is_damaged_image(response.error()))
        return response;
      last_error_ = std::move(response).error();
      if (attempt_->on->abort.cancelled() || last_error_->code == ErrorCode::kCancelled)
        last_error_ = Error{ErrorCode::kDisconnected,
                            fmt::format("[adapt] the route of '{}' is down", owner_.options_.planner->name(attempt_->on->plan))};
      if (!note_failure() || request_.frame.is_video) return *last_error_;
    }
  }

 private:
  // Ends when the request is cancelled, or its installation aborted.
  struct Attempt {
    Attempt(std::shared_ptr<Installed> installed, const CancelToken& of_request)
        : on(std::move(installed)),
          by_request(of_request.source(), [this] { cancel.cancel(); }),
          by_abort(on->abort.source(), [this] { cancel.cancel(); }) {}
    const std::shared_ptr<Installed> on;
    const SteadyTime began = AdaptClock::now();
    const CancelToken cancel;
    const CancelToken::Watch by_request;
    const CancelToken::Watch by_abort;
    Result<std::unique_ptr<Pending>> pending = Error{};
  };

  // Releases the lock. REQUIRES: a route.
  void begin_attempt(Lock& lock) {
    const std::vector<InstallId>& routes = owner_.router_.routes();
    std::size_t position = 0;
    if (owner_.options_.choose) {
      std::vector<PlanId> plans;
      for (const InstallId id : routes) plans.push_back(owner_.installed_.at(id)->plan);
      position = owner_.options_.choose(request_, plans, owner_.conditions_);
    }
    std::shared_ptr<Installed> installed = owner_.installed_.at(routes.at(position));
    owner_.retries_ += attempts_++ > 0 ? 1 : 0;
    lock.unlock();
    attempt_.emplace(std::move(installed), request_.cancel);
    InferRequest rest = request_;
    rest.timeout -= attempt_->began - began_;
    rest.cancel = attempt_->cancel;
    attempt_->pending = attempt_->on->executor->start(rest);
  }

  Status wait_for_route() {
    const SteadyTime deadline = began_ + std::min<Nanos>(request_.timeout, limits::kRequestDeadlineMax);
    Lock lock(owner_.mutex_);
    const bool has_route = owner_.has_decided_.wait_until(lock, request_.cancel.source().get_token(), deadline,
                                                          [&] { return !owner_.router_.routes().empty(); });
    if (request_.cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    if (!has_route || AdaptClock::now() >= deadline)
      return Error{ErrorCode::kDisconnected, fmt::format("[adapt] no route was available before the request's timeout{}",
                                                         last_error_ ? ": " + last_error_->message : "")};
    begin_attempt(lock);
    return {};
  }

  // Whether to retry.
  bool note_failure() {
    const InstallId id = attempt_->on->id;
    if (!failed_on_) failed_on_ = id;
    attempt_.reset();
    bool retries = false;
    {
      const Lock lock(owner_.mutex_);
      retries = owner_.router_.fail(id, attempts_);
    }
    owner_.fail(id, *last_error_);
    return retries;
  }

  InferResponse finish(InferResponse response) {
    const Millis lost = attempt_->began - began_;
    response.plan = attempt_->on->plan;
    Lock lock(owner_.mutex_);
    const auto others = static_cast<std::uint32_t>(others_ + (owner_.started_ - number_));
    if (failed_on_) {
      Millis& downtime = owner_.downtimes_[*failed_on_];
      downtime = std::max(downtime, lost);
      if (owner_.downtimes_.size() > kSwitchesKept) owner_.downtimes_.erase(owner_.downtimes_.begin());
    }
    // Borrowed inputs end with their request.
    if (!owner_.options_.sample && !request_.frame.is_video && request_.inputs.use_count() > 0) owner_.sample_ = request_.inputs;
    const bool wants_samples = owner_.options_.observe && owner_.next_.samples.size() < kSamplesMax;
    lock.unlock();
    if (wants_samples) {
      const std::vector<Sample> samples = owner_.options_.observe(response.plan, response, others);
      lock.lock();
      owner_.next_.samples.insert(owner_.next_.samples.end(), samples.begin(), samples.end());
    }
    response.latency += lost;
    return response;
  }

  AdaptiveExecutor& owner_;
  const InferRequest request_;
  const SteadyTime began_ = AdaptClock::now();
  std::uint64_t number_ = 0;
  std::uint32_t others_ = 0;  // in flight when it began
  std::uint32_t attempts_ = 0;
  std::optional<InstallId> failed_on_;
  std::optional<Error> last_error_;
  std::optional<Attempt> attempt_;
};

AdaptiveExecutor::AdaptiveExecutor(Transport& transport, AdaptiveOptions options)
    : options_(std::move(options)),
      prober_(transport, options_.cluster),
      conditions_(nominal_conditions(options_.cluster)),
      sample_(options_.sample) {}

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

Status AdaptiveExecutor::begin(const CancelToken& cancel) {
  ControlState state(options_.cluster, options_.control);
  auto first = options_.install(options_.first, cancel);
  const bool has_others = options_.control.keeps_all && !first && first.error().code == ErrorCode::kOverloaded;
  if (!first && !is_unreachable(first.error()) && !has_others) return std::move(first).error();
  if (first) {
    const InstallId id = state.adopt(options_.first);
    installed_[id] = std::make_shared<Installed>(Installed{.id = id, .plan = options_.first, .executor = std::move(*first)});
  } else {
    state.retries[options_.first] = {.failures = 1, .failed_at = Millis(AdaptClock::now() - began_)};
    state.lost = {{.plan = options_.first}, first.error().message};
  }
  if (!pool_.post([this, state] { control(state); })) return no_thread();
  Lock lock(mutex_);
  if (!has_decided_.wait(lock, cancel.source().get_token(), [&] { return is_settled_; }))
    return Error{ErrorCode::kCancelled, "interrupted"};
  if (router_.routes().empty() && !first) return std::move(first).error();
  return {};
}

void AdaptiveExecutor::control(ControlState state) {
  const Nanos period = nanos_of(std::min(kStepPeriodMax, options_.control.switch_interval / kStepsPerInterval));
  while (true) {
    Lock lock(mutex_);
    has_news_.wait_for(lock, stop_.source().get_token(), period, [&] { return is_urgent_; });
    if (stop_.cancelled()) return;
    is_urgent_ = false;
    Observation seen = std::exchange(next_, {});
    lock.unlock();
    seen.now = AdaptClock::now() - began_;
    // On a copy: a step that runs out of memory must not end the adaptation.
    guarded("adapting the plan", [&] {
      Decision decision = step(state, seen, *options_.planner);
      state = std::move(decision.state);
      {
        const Lock publishing(mutex_);
        router_.follow(std::move(decision.routes));
        conditions_ = state.conditions;
      }
      for (const Action& action : decision.actions) perform(action, state.conditions);
    });
    lock.lock();
    is_settled_ = is_settled_ || state.is_settled();
    has_decided_.notify_all();
  }
}

void AdaptiveExecutor::perform(const Action& action, const Conditions& conditions) {
  const auto note = [&](LogLevel level, std::string_view verb) {
    log(level, fmt::format("{}{}{} '{}': {}", options_.name, options_.name.empty() ? "" : ": ", verb,
                           options_.planner->name(action.plan), action.why));
  };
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
  std::shared_ptr<Installed> installed;
  if (action.kind != Action::Kind::kProbe) {
    const Lock lock(mutex_);
    if (action.kind == Action::Kind::kInstall)
      installed_[action.installation] = std::make_shared<Installed>(Installed{.id = action.installation, .plan = action.plan});
    installed = installed_.at(action.installation);
    if (action.kind == Action::Kind::kDrain || action.kind == Action::Kind::kAbort) installed_.erase(action.installation);
  }
  switch (action.kind) {
    case Action::Kind::kProbe: return in_background([this, action, conditions] { probe(action, conditions); });
    case Action::Kind::kTrial: return in_background([this, installed] { try_out(*installed, true); });
    case Action::Kind::kInstall:
      note(LogLevel::kDebug, "installing");
      return in_background([this, installed] { install(*installed); });
    case Action::Kind::kAbort: installed->abort.cancel(); [[fallthrough]];
    case Action::Kind::kDrain: return note(LogLevel::kDebug, "removing");
    case Action::Kind::kSwitch: break;
  }
  if (!action.from) return;
  note(action.is_fail_over ? LogLevel::kWarning : LogLevel::kInfo, action.is_fail_over ? "failing over to" : "switching to");
  Recorded recorded{.done = {.at = AdaptClock::now() - began_,
                             .from = options_.planner->name(*action.from),
                             .to = options_.planner->name(action.plan),
                             .why = action.why,
                             .is_fail_over = action.is_fail_over},
                    .from = action.from_installation};
  const Lock lock(mutex_);
  switches_.push_back(std::move(recorded));
  if (switches_.size() > kSwitchesKept) switches_.pop_front();
}

void AdaptiveExecutor::install(Installed& installed) {
  {
    const auto stopping = stop_.watch([&] { installed.abort.cancel(); });
    auto executor = options_.install(installed.plan, installed.abort);
    if (!executor) return fail(installed.id, executor.error());
    installed.executor = std::move(*executor);
  }
  try_out(installed, false);
}

void AdaptiveExecutor::try_out(const Installed& installed, bool is_measured) {
  const auto stopping = stop_.watch([&] { installed.abort.cancel(); });
  Lock lock(mutex_);
  const SharedInputs sample = sample_;
  const std::uint64_t finished_before = started_ - in_flight_;
  lock.unlock();
  std::vector<Sample> samples;
  if (sample) {
    const auto response =
        installed.executor->run({.inputs = sample, .frame = {.arrived = AdaptClock::now()}, .cancel = installed.abort});
    if (!response) return fail(installed.id, response.error());
    lock.lock();
    const auto others = static_cast<std::uint32_t>(started_ - finished_before);
    lock.unlock();
    if (is_measured && options_.observe) samples = options_.observe(installed.plan, *response, others);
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
    seen.links.push_back({action.link, reading.is_up, reading.busy});
    if (reading.bytes_per_s) seen.samples.push_back({Sample::Kind::kBandwidth, action.link, *reading.bytes_per_s / nominal});
    if (reading.rtt) seen.samples.push_back({Sample::Kind::kRoundTrip, action.link, reading.rtt->count()});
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

Result<std::unique_ptr<Executor::Pending>> AdaptiveExecutor::start(const InferRequest& request) {
  return std::unique_ptr<Pending>(std::make_unique<Request>(*this, request));
}

std::optional<PlanId> AdaptiveExecutor::active() const {
  const Lock lock(mutex_);
  if (router_.routes().empty()) return std::nullopt;
  return installed_.at(router_.routes().front())->plan;
}

AdaptReport AdaptiveExecutor::report() const {
  const Lock lock(mutex_);
  AdaptReport report{.retries = retries_, .conditions = conditions_, .began = began_};
  for (const Recorded& recorded : switches_) {
    report.switches.push_back(recorded.done);
    if (const auto lost = downtimes_.find(recorded.from); lost != downtimes_.end())
      report.switches.back().downtime = lost->second;
  }
  return report;
}

}  // namespace tideline::adapt
