#include "runtime/dispatch/dispatch_executor.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/error_kinds.h"
#include "runtime/dispatch/dispatch_request.h"

namespace tideline::dispatch {
namespace {

// A shorter time on a standby, as after a lost packet, is not reported.
constexpr Millis kStandbyNotable{2000};

void label(const Route& route, std::uint32_t other_cut, InferResponse& response) {
  response.plan = route.plan;
  response.route = route.name;
  if (other_cut == 0) return;
  const RouteCuts& cuts = route.terms.cuts;
  const CutTerms& cut = *std::ranges::find(cuts.others, other_cut, &CutTerms::blocks);
  const auto ratio = [](Millis time, Millis planned) { return planned > Millis(0) ? time / planned : 0; };
  for (StageReport& stage : response.stages) {
    if (stage.node == cuts.gateway) stage.work = ratio(cut.gateway_time, cuts.planned.gateway_time);
    if (stage.node == cuts.server) stage.work = ratio(cut.server_time, cuts.planned.server_time);
  }
}

}  // namespace

DispatchExecutor::DispatchExecutor(DispatchHub& hub, DispatchOptions options) : hub_(hub), options_(std::move(options)) {
  const MutexLock lock(hub_.mutex_);
  task_ = hub_.dispatcher_.add_task();
}

DispatchExecutor::~DispatchExecutor() {
  MutexLock lock(hub_.mutex_);
  guarded("ending a task", [&] {
    assert_held(hub_.mutex_);
    for (const Attempt* attempt : running_) hub_.cancel(*attempt);
    is_closing_ = true;
    follow_cuts();
  });
  while (!running_.empty() || background_jobs_ > 0) hub_.has_ended_attempt_.wait(lock);
  guarded("ending a task", [&] {
    assert_held(hub_.mutex_);
    hub_.dispatcher_.remove_task(task_);
  });
}

bool DispatchExecutor::report(const Attempt& attempt, Result<InferResponse>& outcome) {
  const Route& route = *attempt.route;
  if (outcome) label(route, attempt.cut, *outcome);
  if (outcome && !options_.on_result) return false;
  MutexLock lock(hub_.mutex_);
  if (outcome) {
    const auto others = static_cast<std::uint32_t>(traffic_.started - attempt.ended_before - 1);
    lock.unlock();
    options_.on_result(route, attempt.request, *outcome, others);
    return false;
  }
  if (is_dropped_frame(outcome.error()) || attempt.has_failed_cut(outcome)) return false;
  if (!options_.retries || (attempt.request.cancel.cancelled() && !route.abort.cancelled())) return false;
  const ErrorCode code = outcome.error().code;
  // A timeout counts if the route that was too slow has been replaced.
  const bool is_renewed =
      code == ErrorCode::kDeadlineExceeded && options_.renews_timeout && std::ranges::count(routes_, route.id, &Route::id) == 0;
  if (!is_renewed && !is_route_failure(outcome.error())) return false;
  fail(route.id);
  lock.unlock();
  if (code == ErrorCode::kCancelled) outcome = Error{ErrorCode::kDisconnected, "a node or a link on the request's route is down"};
  if (options_.on_failure) options_.on_failure(route, outcome.error());
  return true;
}

void DispatchExecutor::publish_routes() {
  std::vector<std::shared_ptr<const Route>> usable;
  std::vector<RouteOffer> offers;
  for (const auto& route : routes_) {
    if (failed_.contains(route->id) || disabled_.contains(route->terms.option)) continue;
    offers.push_back({route->id, route->terms});
    usable.push_back(route);
  }
  hub_.dispatcher_.offer(task_, contract_, offers);
  usable_.swap(usable);
  follow_cuts();
  const auto may_starve = [&](RouteId standby) {
    assert_held(hub_.mutex_);
    if (offers.front().terms.engine.empty() && standby == offers.front().id) return true;
    // Behind the requests of the route that has replaced it. A live frame is dropped when it holds up their results.
    return !contract_.may_drop && std::ranges::count(routes_, standby, &Route::id) == 0;
  };
  for (Attempt* attempt : running_)
    if (!offers.empty() && attempt->queued_on && may_starve(*attempt->queued_on) && !std::exchange(attempt->is_promoted, true))
      hub_.cancel(*attempt);
  (void)hub_.step();
}

void DispatchExecutor::fail(RouteId route) {
  if (std::ranges::count(routes_, route, &Route::id) > 0 && failed_.insert(route).second) publish_routes();
}

void DispatchExecutor::offer(const Contract& contract, std::vector<Route> routes) {
  // The previous ones are destroyed after the lock.
  std::vector<std::shared_ptr<const Route>> next;
  std::uint64_t window = 0;
  for (Route& route : routes) {
    if (!route.install_cut) route.terms.cuts = {};
    if (route.terms.share > 0 || next.empty()) window += route.executor->max_in_flight();
    next.push_back(std::make_shared<const Route>(std::move(route)));
  }
  const MutexLock lock(hub_.mutex_);
  if (window > 0) max_in_flight_ = static_cast<std::uint32_t>(std::min<std::uint64_t>(window, kNoLimit));
  const auto is_same = [](const auto& a, const auto& b) { return a->id == b->id && a->terms == b->terms; };
  if (contract == contract_ && std::ranges::equal(routes_, next, is_same)) return;
  routes_.swap(next);
  const auto is_gone = [&](RouteId id) { return std::ranges::count(routes_, id, &Route::id) == 0; };
  std::erase_if(failed_, is_gone);
  std::erase_if(warm_, is_gone);
  contract_ = contract;
  publish_routes();
}

void DispatchExecutor::abort(RouteId route) {
  MutexLock lock(hub_.mutex_);
  const auto found = std::ranges::find(routes_, route, &Route::id);
  if (found == routes_.end()) return;
  const CancelToken requests = (*found)->abort;
  fail(route);
  lock.unlock();
  requests.cancel();
}

void DispatchExecutor::disable(std::set<std::string> options) {
  const MutexLock lock(hub_.mutex_);
  if (options == disabled_) return;
  disabled_ = std::move(options);
  publish_routes();
}

std::string DispatchExecutor::note_result(const Route& winner, bool is_standby) {
  if (usable_.empty() || options_.choose) return {};
  const Route& first = *usable_.front();
  if (!is_standby) {
    standby_since_.reset();
    const std::optional<std::string> standby = std::exchange(standby_in_use_, std::nullopt);
    return standby && standby != winner.name ? fmt::format("{}results come from '{}' again", options_.log_prefix, winner.name)
                                             : "";
  }
  // A server that relieves a full gateway is no sign of a fault.
  if (first.name == winner.name || (first.terms.link.empty() && !first.terms.engine.empty() && !winner.terms.link.empty()))
    return {};
  if (!standby_since_) standby_since_ = dispatch_now();
  if (dispatch_now() - *standby_since_ < kStandbyNotable || std::exchange(standby_in_use_, winner.name)) return {};
  return fmt::format("{}'{}' is overdue; results come from the standby '{}'", options_.log_prefix, first.name, winner.name);
}

void DispatchExecutor::warm_standbys(const InferRequest& request) {
  if (!options_.warms_standbys || !contract_.may_duplicate || request.frame.is_video) return;
  for (const auto& route : usable_) {
    // A standby over a link has run before. On a full gateway its frames would wait behind a warm-up that starves.
    if (route->terms.share > 0 || !route->terms.link.empty() || !warm_.insert(route->id).second) continue;
    const auto attempt = std::make_shared<Attempt>(*this, 0, 0, route, request);
    attempt->ended_before = traffic_.started - traffic_.in_flight;
    attempt->prepare(true, contract_.priority);
    running_.insert(attempt.get());
    if (!hub_.run_in_pool(attempt)) running_.erase(attempt.get());
  }
}

Result<std::unique_ptr<Executor::Pending>> DispatchExecutor::start(const InferRequest& request) {
  auto pending = std::make_unique<Request>(*this, request);
  pending->begin();
  return std::unique_ptr<Pending>(std::move(pending));
}

bool DispatchExecutor::has_failed(RouteId route) const {
  const MutexLock lock(hub_.mutex_);
  return failed_.contains(route);
}

std::uint32_t DispatchExecutor::max_in_flight() const {
  const MutexLock lock(hub_.mutex_);
  return max_in_flight_;
}

std::optional<std::uint32_t> DispatchExecutor::active() const {
  const MutexLock lock(hub_.mutex_);
  return usable_.empty() ? std::nullopt : std::optional(usable_.front()->plan);
}

std::optional<std::string> DispatchExecutor::standby_in_use() const {
  const MutexLock lock(hub_.mutex_);
  return standby_in_use_;
}

DispatchExecutor::Traffic DispatchExecutor::traffic() const {
  const MutexLock lock(hub_.mutex_);
  return traffic_;
}

Millis DispatchExecutor::downtime(RouteId route) const {
  const MutexLock lock(hub_.mutex_);
  const auto found = downtimes_.find(route);
  return found == downtimes_.end() ? Millis(0) : found->second;
}

}  // namespace tideline::dispatch
