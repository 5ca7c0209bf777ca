// DispatchHub: performs the dispatcher's actions, and reports the end of each attempt to it.
#include <atomic>
#include <utility>

#include "runtime/dispatch/dispatch_request.h"

namespace tideline::dispatch {
namespace {

CutTimes cut_times_of(const RouteCuts& cuts, const InferResponse& response) {
  CutTimes times;
  for (const StageReport& stage : response.stages) {
    if (stage.node == cuts.gateway) {
      times.gateway_wait += stage.queue;
      times.gateway += stage.compute;
    } else if (stage.node == cuts.server) {
      // The wait behind earlier requests of its connection is in the overhead.
      times.server_wait = stage.queue + stage.overhead;
      times.server = stage.compute;
      times.server_load = stage.load;
    }
  }
  return times;
}

Ending ending_of(const Route& route, const Result<InferResponse>& outcome) {
  if (!outcome && is_dropped_frame(outcome.error())) return {Ending::Kind::kDropped};
  // A full gateway is no reason for a deeper cut.
  if (!outcome && outcome.error().reason == ErrorReason::kShed)
    return {.kind = Ending::Kind::kTimeout, .was_shed = outcome.error().node != route.terms.cuts.gateway};
  if (!outcome) return {outcome.error().code == ErrorCode::kDeadlineExceeded ? Ending::Kind::kTimeout : Ending::Kind::kFailure};
  // An early exit or a cache at the first node says nothing about the route.
  if (outcome->stages.size() <= 1 && (outcome->ending > 0 || !outcome->caches.empty())) return {Ending::Kind::kShortCut};
  Ending ending;
  for (const StageReport& stage : outcome->stages)
    if (stage.node == route.terms.engine) ending.engine_time = ending.engine_time.value_or(Millis(0)) + stage.compute;
  if (!route.terms.cuts.others.empty()) ending.cut_times = cut_times_of(route.terms.cuts, *outcome);
  return ending;
}

Recorder debug_recorder() {
  if (!logs(LogLevel::kDebug)) return nullptr;
  static std::atomic<unsigned> hubs = 0;
  return [prefix = fmt::format("dispatch {}: ", ++hubs)](const std::string& line) { log(LogLevel::kDebug, prefix + line); };
}

}  // namespace

DispatchHub::DispatchHub() : dispatcher_(debug_recorder()) {}

void DispatchHub::hold(const std::string& link, bool is_held) {
  const MutexLock lock(mutex_);
  dispatcher_.hold(link, is_held);
  (void)step();
}

std::shared_ptr<DispatchHub::Attempt> DispatchHub::step(const Request* caller) {
  std::shared_ptr<Attempt> own;
  for (const Action& action : dispatcher_.step(dispatch_now()))
    guarded("dispatching a request", [&] {
      assert_held(mutex_);
      perform(action, caller, own);
    });
  stepped_at_ = dispatch_now();
  return own;
}

void DispatchHub::perform(const Action& action, const Request* caller, std::shared_ptr<Attempt>& own) {
  if (action.kind == Action::Kind::kCancel) {
    if (const auto attempt = attempts_.find(action.attempt); attempt != attempts_.end()) cancel(*attempt->second);
    return;
  }
  const auto found = requests_.find(action.frame);
  Request* const request = found == requests_.end() ? nullptr : found->second;
  if (action.kind == Action::Kind::kDrop) {
    if (request == nullptr) return;
    assert_held(request->hub_.mutex_);
    request->drop(action.is_guaranteed);
    return;
  }
  std::shared_ptr<Attempt> attempt;
  const auto make = [&] {
    assert_held(mutex_);
    attempt = attempts_[action.attempt] = request->make_attempt(action);
    attempt->owner.running_.insert(attempt.get());
    unattended_.insert(attempt->id);
  };
  if (request == nullptr || !guarded("starting a request", make)) {
    if (attempt) attempt->owner.running_.erase(attempt.get());
    attempts_.erase(action.attempt);
    dispatcher_.end(dispatch_now(), action.attempt, {Ending::Kind::kFailure});
    return;
  }
  ++request->running_;
  if (request == caller && !own) {
    own = attempt;
  } else if (!run_in_pool(attempt)) {
    // Without a thread, that of its request runs it.
    attempt->is_inline = true;
    request->inline_ = std::move(attempt);
    return;
  }
  unattended_.erase(action.attempt);
}

bool DispatchHub::run_in_pool(const std::shared_ptr<Attempt>& attempt) {
  bool is_posted = false;
  guarded("starting a request", [&] { is_posted = pool_.post([this, attempt] { complete(*attempt); }); });
  return is_posted;
}

void DispatchHub::adopt_unattended() {
  std::erase_if(unattended_, [&](AttemptId id) {
    assert_held(mutex_);
    return run_in_pool(attempts_.at(id));
  });
}

void DispatchHub::cancel(const Attempt& attempt) {
  // Its callbacks may write to a socket, which must not hold up the other tasks.
  if (!attempt.request.cancel.cancelled() && !pool_.post([token = attempt.request.cancel] { token.cancel(); }))
    attempt.request.cancel.cancel();
}

void DispatchHub::complete(Attempt& attempt) {
  DispatchExecutor& owner = attempt.owner;
  Result<InferResponse> outcome = out_of_memory();
  bool is_route_at_fault = false;
  Ending ending{Ending::Kind::kFailure};
  Route route;
  guarded("running a request", [&] {
    if (!attempt.pending) attempt.pending = attempt.route->executor->start(attempt.request);
    outcome = *attempt.pending ? (**attempt.pending)->wait() : attempt.pending->error();
    ending = ending_of(*attempt.route, outcome);
    route = {.id = attempt.route->id, .name = attempt.route->name};
    is_route_at_fault = owner.report(attempt, outcome);
  });
  // What the route refers to may end as soon as the outcome is known.
  attempt.pending.reset();
  attempt.by_abort.reset();
  attempt.route.reset();
  const MutexLock lock(mutex_);
  const bool has_failed_cut = attempt.has_failed_cut(outcome);
  attempt.is_promoted = attempt.is_promoted || has_failed_cut;
  if (attempt.is_promoted && !outcome && !is_route_at_fault) ending.kind = Ending::Kind::kWithdrawn;
  guarded("ending a request", [&] {
    assert_held(mutex_);
    dispatcher_.end(dispatch_now(), attempt.id, ending);
    assert_held(owner.hub_.mutex_);
    const bool is_bad_input =
        !outcome && (outcome.error().code == ErrorCode::kInvalidArgument || outcome.error().code == ErrorCode::kCorrupt);
    if (has_failed_cut && !is_bad_input) owner.set_cut_ready({route.id, attempt.cut}, false);
  });
  guarded("ending a request", [&] {
    assert_held(mutex_);
    const auto request = requests_.find(attempt.frame);
    const bool is_wanted = request != requests_.end() && !request->second->outcome_;
    if (!is_wanted && attempt.id != 0 && ending.kind == Ending::Kind::kResult) owner.overtaken_ = std::move(outcome->stages);
    if (request != requests_.end()) {
      Request& own = *request->second;
      assert_held(own.hub_.mutex_);
      own.take(attempt, route, outcome, is_route_at_fault);
    }
    (void)step();
  });
  owner.running_.erase(&attempt);
  attempts_.erase(attempt.id);
  has_ended_attempt_.notify_all();
}

}  // namespace tideline::dispatch
