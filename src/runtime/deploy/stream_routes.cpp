#include "runtime/deploy/stream_routes.h"

#include <utility>
#include <vector>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/base/text.h"

namespace tideline::streams {
namespace {

constexpr std::uint32_t kFirstPlanId = 0, kFallbackPlanId = 1;
constexpr HealthSchedule kReinstalling{.first_retry = std::chrono::seconds(1), .longest_retry = std::chrono::seconds(16)};
// A fall-back plan that takes longer, as behind a silent link, must not hold up a first plan that works.
constexpr std::chrono::seconds kFallbackInstallWait{3};

}  // namespace

StreamRoutes::StreamRoutes(Transport& transport, const std::string& task, bool has_fallback)
    : log_prefix_(fmt::format("task '{}': ", printable(task))),
      takes_fallback_(has_fallback),
      first_health_([this](const CancelToken& stop) { return restore(true, stop); }, kReinstalling),
      fallback_health_([this](const CancelToken& stop) { return restore(false, stop); }, kReinstalling),
      dispatcher_(transport.shared<dispatch::DispatchHub>(), dispatch_options(has_fallback)) {}

StreamRoutes::~StreamRoutes() {
  first_health_.stop();
  fallback_health_.stop();
  const MutexLock lock(mutex_);
  is_closed_ = true;
}

dispatch::DispatchOptions StreamRoutes::dispatch_options(bool has_fallback) {
  if (!has_fallback) return {.retries = false};
  return {
      .warms_standbys = true,
      .log_prefix = log_prefix_,
      .on_failure = [this](const dispatch::Route& route, const Error& error) { note_failure(route, error); },
      .on_result = [this](const dispatch::Route& route, const InferRequest&, const InferResponse&,
                          std::uint32_t) { (route.plan == kFirstPlanId ? first_health_ : fallback_health_).report_success(); }};
}

Status StreamRoutes::follow(const HostedDispatch& terms, const std::shared_ptr<StreamPlan>& first,
                            const std::shared_ptr<StreamPlan>& fallback, const CancelToken& cancel) {
  const std::optional<Error> failure = first->error();
  const std::uint64_t revision = first->revision();
  // The previous plans end after the lock.
  std::vector<Slot> previous;
  MutexLock lock(mutex_);
  terms_ = terms;
  if (first_.plan != first || first_.revision != revision || first_.route == 0)
    previous.push_back(std::exchange(first_, {first, failure ? 0 : ++last_route_, revision}));
  if (fallback_.plan != fallback) previous.push_back(std::exchange(fallback_, {fallback}));
  const bool needs_fallback = fallback && fallback_.route == 0;
  publish();
  lock.unlock();
  for (const Slot& slot : previous)
    if (slot.plan != first) slot.replaced.cancel();
  if (needs_fallback) {
    fallback_health_.report_failure({ErrorCode::kNotFound, "[streams] the fall-back plan is not installed"});
    if (fallback_health_.check_now())
      (void)fallback_health_.await(failure ? kNoDeadline : deadline_in(kFallbackInstallWait), cancel);
  }
  if (!failure) return {};
  // With its own code, by which the coordinator learns of a lost segment.
  if (!dispatcher_.active()) return *failure;
  log(LogLevel::kWarning, fmt::format("{}starting with 'fall-back plan': {}", log_prefix_, failure->message));
  first_health_.report_failure(*failure);
  return {};
}

void StreamRoutes::publish() {
  std::vector<dispatch::Route> routes;
  const auto add = [&](const Slot& slot, std::uint32_t plan, const char* name, const dispatch::RouteTerms& terms) {
    if (slot.route != 0)
      routes.push_back({.id = slot.route, .plan = plan, .executor = slot.plan->executor(), .name = name, .terms = terms});
  };
  add(first_, kFirstPlanId, "first plan", terms_.first);
  add(fallback_, kFallbackPlanId, "fall-back plan", terms_.fallback);
  dispatcher_.offer(terms_.contract, std::move(routes));
}

void StreamRoutes::note_failure(const dispatch::Route& route, const Error& error) {
  const bool is_first = route.plan == kFirstPlanId;
  MutexLock lock(mutex_);
  Slot& slot = is_first ? first_ : fallback_;
  if (is_closed_ || slot.route != route.id) return;
  slot.route = 0;
  const bool fails_over = is_first && fallback_.route != 0;
  lock.unlock();
  if (fails_over) log(LogLevel::kWarning, fmt::format("{}failing over to 'fall-back plan': {}", log_prefix_, error.message));
  (is_first ? first_health_ : fallback_health_).report_failure(error);
}

// No probes, which would cost every stream further connections to the server: heartbeats end the requests to a frozen node, and
// installing the plan again finds out that it is back.
Status StreamRoutes::restore(bool is_first, const CancelToken& stop) {
  while (true) {
    std::shared_ptr<StreamPlan> plan;
    MutexLock lock(mutex_);
    Slot& slot = is_first ? first_ : fallback_;
    if (is_closed_ || slot.route != 0 || !slot.plan) return {};
    plan = slot.plan;
    const CancelToken cancel = slot.replaced;
    lock.unlock();
    const auto by_stop = stop.watch([cancel] { cancel.cancel(); });
    const bool has_failed_before = plan->error().has_value();
    Status installed = plan->install(cancel);
    if (!installed && !is_first && !has_failed_before && !cancel.cancelled())
      log(LogLevel::kWarning, fmt::format("{}cannot install the fall-back plan: {}", log_prefix_, installed.error().message));
    const std::uint64_t revision = plan->revision();
    lock.lock();
    if (is_closed_ || slot.route != 0 || slot.plan != plan) continue;
    if (!installed) return installed;
    slot = {plan, ++last_route_, revision};
    publish();
    lock.unlock();
    if (is_first) log(LogLevel::kInfo, log_prefix_ + "switching to 'first plan': it is installed again");
    return {};
  }
}

std::shared_ptr<StreamPlan> StreamRoutes::fallback() const {
  const MutexLock lock(mutex_);
  return fallback_.plan;
}

bool StreamRoutes::is_on_fallback() const {
  return dispatcher_.active() == kFallbackPlanId || dispatcher_.standby_in_use().has_value();
}

bool StreamRoutes::lacks_fallback() const {
  const MutexLock lock(mutex_);
  return fallback_.plan && fallback_.plan->error();
}

bool StreamRoutes::lacks_segment() const {
  const auto is_missing = [](const Slot& slot) {
    const std::optional<Error> error = slot.plan ? slot.plan->error() : std::nullopt;
    return error && error->code == ErrorCode::kNotFound;
  };
  const MutexLock lock(mutex_);
  return is_missing(first_) || is_missing(fallback_);
}

}  // namespace tideline::streams
