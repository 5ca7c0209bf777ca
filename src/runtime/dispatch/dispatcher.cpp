#include "runtime/dispatch/dispatcher.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "runtime/dispatch/record.h"

namespace tideline::dispatch {
namespace {

// The guarantee of a task without a deadline may be used in bursts of this length.
constexpr Millis kGuaranteeBurst{1000};
// For so long after a guaranteed frame was late, the tasks of its lane are served by priority and not by deadline.
constexpr Millis kShortfallTime{3000};
// The frames by which a route may be ahead of its planned share, or behind it.
constexpr double kCreditMax = 2;
// A task that is so many frames behind another of its group takes that one's turn.
constexpr double kGroupLag = 1;
// So many periods after its arrival, a live frame has a successor.
constexpr double kSuccessorPeriods = 2;
// A link makes up for a short fade with the frames that have waited. An engine never catches up.
constexpr Millis kLinkBacklogMax{1000};

// A sparse task has no more frames than this in one deadline, or no more than this rate.
constexpr double kSparseFrames = 3, kSparseHz = 1;

// In runs. Unlike a link, an engine spends on a probe what other tasks could use.
constexpr double kEngineProbeRest = 4;

// An attempt is overdue after this multiple of its usual latency, or this many deviations and what a busy scheduler adds.
constexpr double kOverdueFactor = 1.5;
constexpr double kOverdueDeviations = 4;
constexpr Millis kSchedulingSlack{50};

// A frame that waits or is overdue is checked again after a share of its age. At a fixed interval, the checks of a backlog would
// take the processor time that is needed to clear it.
constexpr double kRecheckShare = 0.125;
constexpr Millis kRecheckMin{10}, kRecheckMax{500};

// A frame is lowered by one level for each such share of its route's allowance that it has waited.
constexpr double kWaitPerLevel = 0.5;
// After a link was last full. One fine frame between coarse ones takes far more bytes, and would fill it again.
constexpr Millis kCongestedFor{5000};

// Null: the route has one quality.
const VideoLevels* levels_of(const Contract& contract, const RouteState& route) {
  const auto found = contract.video.find(route.terms.option);
  return found == contract.video.end() || route.link == nullptr ? nullptr : &found->second;
}

// Its bottleneck.
const void* lane_of(const RouteState& route) {
  return route.link != nullptr ? static_cast<const void*>(route.link) : route.engine;
}

bool is_lowered_local(const Contract& contract, const RouteState& route) {
  return contract.period > Millis(0) && route.link == nullptr;
}

void add_demands(const std::vector<RouteState>& routes, double rate_hz) {
  for (const RouteState& route : routes)
    if (route.link == nullptr && route.engine != nullptr)
      route.engine->add_demand(route.priority, rate_hz * route.engine_time.count() / 1e3);
}

// A route's own times stay those of its quickest cut, so that the delay of a deeper one is not taken for congestion.
void observe_route(Millis now, RouteState& route, const std::optional<CutLadder::Choice>& cut, RouteState::Observed result) {
  if (cut && cut->delay > Millis(0)) {
    result.took = std::max(std::min(route.least, route.terms.latency), result.took - cut->delay);
    result.engine_time.reset();
  }
  route.observe(now, result);
}

void claim_lanes(Millis now, AttemptId id, RouteState& route, const std::optional<CutLadder::Choice>& cut, LinkLane::Work on_link,
                 EngineLane::Work on_engine) {
  if (cut && !cut->is_planned) {
    on_link.latency += cut->delay;
    on_link.time = std::max(on_link.time, cut->cut.link_time);
    on_engine.latency += cut->delay;
    on_engine.time = cut->gateway_time;
  }
  if (route.link != nullptr) route.link->begin(now, id, on_link);
  if (route.engine != nullptr) route.engine->begin(now, id, on_engine);
}

}  // namespace

struct Dispatcher::Candidate {
  TaskId task = 0;
  FrameId frame = 0;
  RouteState* route = nullptr;
  // A hedge before its last chance, or a frame that is late although a later one of its task could be on time.
  bool is_optional = false;
  bool is_guaranteed = false;
  bool is_standby = false;
  bool is_hedge = false;
  bool is_urgent = false;  // it takes the route on which its task relies
  bool is_by_deadline = false;
  std::int64_t priority = 0;
  double served = 0;
  Millis due{0};

  // The least goes first.
  auto rank() const {
    return std::tuple(is_optional, !is_guaranteed, route->is_standby(), !is_by_deadline, is_by_deadline ? 0 : -priority,
                      is_hedge && !is_urgent, is_by_deadline || is_urgent ? due.count() : served * route->cost().count(), served);
  }
};

// Which of its frames one task would start now, and on which route.
class Dispatcher::Selection {
 public:
  Selection(Millis now, TaskId id, Task& task, const std::map<AttemptId, Attempt>& attempts)
      : now_(now), id_(id), task_(task), attempts_(attempts), has_token_(task.guarantee.has_token(now)) {}

  std::optional<Candidate> best() const {
    std::optional<Candidate> found = task_.waiting > 0 ? first_attempt() : std::nullopt;
    if (task_.routes.size() > 1 && (!found || found->is_urgent))
      if (const std::optional<Candidate> repeat = hedge(); repeat && (!found || repeat->is_urgent)) found = repeat;
    if (!found && task_.may_drop()) found = late_attempt();
    return found;
  }

  // When an attempt that begins now is repeated on another route.
  Millis overdue_at(const Frame& frame, const RouteState& route) const {
    if (frame.submission.is_ordered || !task_.contract.may_duplicate) return Millis::max();
    if (relied_on_ != nullptr && relied_on_ != &route) return now_;
    const RouteState* other = nullptr;
    for (const RouteState& one : task_.routes)
      if (is_alternative(one, route) && (other == nullptr || one.typical < other->typical)) other = &one;
    // Of its winners alone, so a route that has become slow loses to an idle one that is quicker.
    const Millis usual = route.typical;
    const Millis standby = other != nullptr ? other->typical : Millis(0);
    // Leaving for a much slower route pays only after a wait of the same order.
    const Millis wanted =
        now_ + std::max({kOverdueFactor * usual, usual + kOverdueDeviations * route.deviation + kSchedulingSlack, standby / 2});
    if (other == nullptr || !task_.contract.deadline || now_ + standby > frame.due) return wanted;
    if (now_ + predict(route) > frame.due) return now_;
    const Millis earliest = now_ + std::max(kOverdueFactor * route.least, route.least + kSchedulingSlack);
    const Millis latest = std::max(earliest, last_chance(frame, *other));
    return other->terms.is_last_resort ? latest : std::min(wanted, latest);
  }

 private:
  static bool is_alternative(const RouteState& route, const RouteState& to) {
    return route.id != to.id && (lane_of(route) == nullptr || lane_of(route) != lane_of(to));
  }
  static bool has_tried(const Frame& frame, const RouteState& route) { return std::ranges::count(frame.tried, route.id) > 0; }
  static Millis last_chance(const Frame& frame, const RouteState& route) {
    return frame.due - kOverdueFactor * route.typical - kSchedulingSlack;
  }

  // A task that its gateway could carry alone must lose nothing to a link that has been late, or that its plan has left. It runs
  // every frame on the route that this returns, and links get only copies. For other tasks, each copy would cost another frame.
  const RouteState* route_to_rely_on() const {
    const Contract& contract = task_.contract;
    if (!contract.may_duplicate || !contract.deadline || contract.guaranteed_hz <= 0 || contract.period > Millis(0))
      return nullptr;
    const auto local = std::ranges::find_if(task_.routes, [&](const RouteState& route) {
      return route.link == nullptr && route.engine != nullptr && !route.terms.is_last_resort && route.terms.rate_max_hz <= 0 &&
             route.least <= *contract.deadline && route.engine->demand_from(contract.priority) <= 1;
    });
    const auto is_doubtful = [&](const RouteState& route) {
      return route.link != nullptr && (route.is_standby() || route.link->has_been_late(now_));
    };
    return local != task_.routes.end() && std::ranges::any_of(task_.routes, is_doubtful) ? &*local : nullptr;
  }

  // Whether the frame should take it while all is well. Without a planned route that is the first standby.
  bool is_primary(const Frame& frame, const RouteState& route) const {
    const std::optional<RouteId> preferred = frame.submission.preferred;
    if (preferred && std::ranges::count(task_.routes, *preferred, &RouteState::id) > 0) return route.id == *preferred;
    if (!route.is_standby()) return true;
    return &route == &task_.routes.front() && std::ranges::all_of(task_.routes, &RouteState::is_standby);
  }

  // Its few results say little about a link, and include the waits for both engines that admission has allowed for.
  bool is_sparse() const {
    const Contract& contract = task_.contract;
    return contract.deadline && contract.period <= Millis(0) &&
           contract.guaranteed_hz <= std::max(kSparseHz, 1e3 * kSparseFrames / contract.deadline->count());
  }

  // Whether the next frame takes this route whatever its lane predicts. On a standby it could starve behind reserved runs.
  bool is_binding(const RouteState& route) const {
    return has_token_ && relied_on_ == nullptr && task_.contract.may_duplicate && !route.is_standby() && route.link != nullptr &&
           is_sparse() && route.least <= *task_.contract.deadline && route.link->meets_deadlines(now_);
  }

  bool only_hedges(const Frame& frame, const RouteState& route) const {
    return !frame.has_started && !is_primary(frame, route) && std::ranges::any_of(task_.routes, [&](const RouteState& other) {
      return is_primary(frame, other) && is_binding(other);
    });
  }

  Millis predict(const RouteState& route) const { return is_binding(route) ? route.least : route.predict(now_, has_token_); }

  bool can_be_on_time(const Frame& frame, const RouteState& route) const {
    if (is_binding(route)) return now_ + route.least <= frame.due;
    return !task_.contract.deadline || now_ + route.needs(now_, *task_.contract.deadline, has_token_) <= frame.due;
  }

  // Whether a frame that no primary route has room for should stop waiting for one.
  bool may_leave_for(const Frame& frame, const RouteState& standby) const {
    const std::optional<Millis> deadline = task_.contract.deadline;
    const bool meets_deadline = deadline && standby.least <= *deadline;
    const bool would_be_copy = relied_on_ != nullptr && standby.link != nullptr;
    if (meets_deadline && !would_be_copy && (!standby.terms.is_last_resort || now_ >= last_chance(frame, standby))) return true;
    return std::ranges::all_of(task_.routes, [&](const RouteState& route) {
      if (!is_primary(frame, route) || (route.link != nullptr && route.link->is_stalled(now_))) return true;
      return predict(route) > std::max(predict(standby), deadline ? frame.due - now_ : Millis(0));
    });
  }

  Candidate candidate(FrameId id, const Frame& frame, RouteState& route) const {
    return {.task = id_,
            .frame = id,
            .route = &route,
            .is_guaranteed = frame.has_started ? frame.is_guaranteed : has_token_,
            .is_standby = !is_primary(frame, route),
            .is_hedge = !frame.is_waiting(),
            .is_urgent = &route == relied_on_,
            .priority = task_.contract.priority,
            .served = task_.served.at(now_),
            // A backlog that may not be dropped must not go before the fresh frames of other tasks.
            .due = task_.may_drop() ? frame.due : frame.entered + task_.contract.deadline.value_or(kGuaranteeBurst)};
  }

  bool has_room(const RouteState& route, bool is_guaranteed) const {
    if (is_guaranteed && is_binding(route)) return route.has_engine_room(now_, false);
    const bool is_spare = !is_guaranteed || route.is_standby();
    if (&route == relied_on_) {
      // A lesser run may end first if that leaves time for one period's frames of all such tasks, which can arrive together.
      const Millis burst(1e3 * route.engine->demand_from(route.priority) / task_.contract.guaranteed_hz);
      EngineLane::Work work = route.engine_work(is_spare, true);
      work.patience = std::min(work.patience, route.task_deadline - std::max(burst, route.least) - kSchedulingSlack);
      return route.engine->has_room(now_, work);
    }
    // A copy preempts no run.
    return route.has_room(now_, is_spare) &&
           (relied_on_ == nullptr || (route.has_engine_room(now_, true) && can_afford_copy(route)));
  }

  // The copy of a split route runs its first blocks on the gateway too. Without time for both, no local run may wait for it.
  bool can_afford_copy(const RouteState& route) const {
    if (route.engine != relied_on_->engine) return true;
    const double copies = task_.contract.guaranteed_hz * route.engine_time.count() / 1e3 / route.terms.workers;
    const auto awaits_gateway = [&](const auto& entry) { return !has_tried(entry.second, *relied_on_); };
    return route.engine->demand_from(route.priority) + copies <= 1 || std::ranges::count_if(task_.frames, awaits_gateway) <= 1;
  }

  bool must_start(const Frame& frame) const {
    const auto is_tried = [&](const RouteState& route) { return has_tried(frame, route); };
    return frame.submission.is_ordered || (!task_.may_drop() && now_ >= frame.submission.forced_at) ||
           std::ranges::all_of(task_.routes, is_tried);
  }

  // The oldest waiting frame that suits the route.
  std::optional<Candidate> frame_for(RouteState& route) const {
    if (!route.is_within_limit(now_)) return std::nullopt;
    const bool is_free = has_room(route, has_token_);
    bool has_retry = false;
    for (const auto& [id, frame] : task_.frames) {
      // Later retries would take the task's share of a full node, although their results must wait for the oldest.
      if (frame.has_timed_out && std::exchange(has_retry, true)) continue;
      if (!frame.is_waiting()) continue;
      if (must_start(frame) && is_primary(frame, route)) return candidate(id, frame, route);
      if (!is_free) break;
      if (frame.submission.is_ordered || has_tried(frame, route) || only_hedges(frame, route)) continue;
      const bool is_probe = task_.may_drop() && id == task_.newest && route.wants_probe(now_, *task_.contract.deadline);
      if (task_.may_drop() && !can_be_on_time(frame, route) && !is_probe) continue;
      if (is_probe && !route.terms.is_last_resort) return candidate(id, frame, route);
      if (is_primary(frame, route) || may_leave_for(frame, route)) return candidate(id, frame, route);
    }
    return std::nullopt;
  }

  // With a backlog of live frames, local runs that keep to their share would hold up the coding for a link that has room.
  bool relieves_engine(const RouteState& route) const {
    if (!task_.may_drop() || task_.waiting < 2 || route.link == nullptr || route.engine == nullptr) return false;
    return std::ranges::any_of(task_.routes, [&](const RouteState& local) {
      return local.link == nullptr && local.engine == route.engine && local.engine_time > route.engine_time;
    });
  }

  // Apart from that, primary routes go first, and of those the one that is furthest behind its share.
  std::optional<Candidate> first_attempt() const {
    const auto order = [&](const Candidate& one) {
      return std::tuple(!relieves_engine(*one.route), one.is_standby, -one.route->credit);
    };
    std::optional<Candidate> best;
    for (RouteState& route : task_.routes) {
      const std::optional<Candidate> next = frame_for(route);
      if (next && (!best || order(*next) < order(*best))) best = next;
    }
    return best;
  }

  bool may_hedge_on(const Frame& frame, const RouteState& route) const {
    const auto shares_lane = [&](const RouteState& tried) { return has_tried(frame, tried) && !is_alternative(route, tried); };
    // Its route may have been replaced by another cut, whose copy would only wait behind it.
    const auto is_on_link = [&](AttemptId attempt) { return route.link != nullptr && attempts_.at(attempt).link == route.link; };
    return now_ >= frame.overdue_at && std::ranges::none_of(task_.routes, shares_lane) &&
           std::ranges::none_of(frame.attempts, is_on_link) && has_room(route, frame.is_guaranteed);
  }

  std::optional<Candidate> hedge() const {
    for (const auto& [id, frame] : task_.frames) {
      if (frame.is_waiting() || now_ < frame.overdue_at) continue;
      for (RouteState& route : task_.routes) {
        if (!may_hedge_on(frame, route) || (task_.may_drop() && now_ + predict(route) > frame.due)) continue;
        Candidate repeat = candidate(id, frame, route);
        repeat.is_optional = !repeat.is_urgent && now_ < last_chance(frame, route);
        return repeat;
      }
    }
    return std::nullopt;
  }

  // The newest frame gets a late result rather than none, from the quickest route.
  std::optional<Candidate> late_attempt() const {
    const auto newest = task_.frames.find(task_.newest);
    if (newest == task_.frames.end()) return std::nullopt;
    const Frame& frame = newest->second;
    RouteState* quickest = nullptr;
    Millis latency = Millis::max();
    for (RouteState& route : task_.routes) {
      if (has_tried(frame, route) || only_hedges(frame, route)) continue;
      if (const Millis predicted = predict(route); predicted < latency)
        std::tie(quickest, latency) = std::pair(&route, predicted);
    }
    if (quickest == nullptr || can_be_on_time(frame, *quickest)) return std::nullopt;
    if (frame.is_waiting() ? !has_room(*quickest, has_token_) : !may_hedge_on(frame, *quickest)) return std::nullopt;
    Candidate late = candidate(newest->first, frame, *quickest);
    late.is_optional = now_ + latency > frame.due && latency <= *task_.contract.deadline;
    return late;
  }

  const Millis now_;
  const TaskId id_;
  Task& task_;
  const std::map<AttemptId, Attempt>& attempts_;
  const bool has_token_;
  const RouteState* const relied_on_ = route_to_rely_on();
};

TaskId Dispatcher::add_task() {
  record_call(recorder_, "add");
  tasks_[++last_id_];
  return last_id_;
}

void Dispatcher::remove_task(TaskId task) {
  record_call(recorder_, "remove", task);
  set_routes(task, {}, {});
  Task& known = tasks_.at(task);
  while (!known.frames.empty()) remove(task, known, known.frames.begin()->first, false);
  tasks_.erase(task);
}

void Dispatcher::offer(TaskId task, const Contract& contract, const std::vector<RouteOffer>& routes) {
  record_call(recorder_, "offer", task, contract, routes);
  set_routes(task, contract, routes);
}

void Dispatcher::set_routes(TaskId task, const Contract& contract, const std::vector<RouteOffer>& routes) {
  Task& known = tasks_.at(task);
  std::vector<RouteState> next;
  known.offered = routes;
  for (const RouteOffer& offered : routes) {
    if (held_links_.contains(offered.terms.link)) continue;
    const auto before = std::ranges::find(known.routes, offered.id, &RouteState::id);
    RouteState& route = next.emplace_back(before != known.routes.end() ? *before : RouteState{.id = offered.id});
    route.set_terms(offered.terms, contract.deadline);
    route.priority = contract.priority;
    route.ladder.set_terms(route.is_standby() ? RouteCuts() : offered.terms.cuts, contract);
    route.engine = offered.terms.engine.empty() ? nullptr : &engines_[offered.terms.engine];
    route.link = offered.terms.link.empty() ? nullptr : &links_[offered.terms.link];
    if (route.engine != nullptr) route.engine->set_workers(offered.terms.workers);
    if (route.is_standby()) route.credit = 0;
    // It can run a newer frame after a spare run like its own, whereas preempting that would waste it.
    if (is_lowered_local(contract, route)) route.allowance = std::max(route.allowance, kOverdueFactor * route.engine_time);
  }
  for (const RouteState& route : known.routes)
    if (route.link != nullptr) route.link->remove_user(task);
  add_demands(known.routes, -known.contract.guaranteed_hz);
  known.routes = std::move(next);
  add_demands(known.routes, contract.guaranteed_hz);
  for (const RouteState& route : known.routes)
    if (route.link != nullptr) route.link->set_allowance(task, route.allowance);
  // A new fit has other losses, and may follow a breach of the budget.
  if (contract.video != known.contract.video) known.account = {};
  known.contract = contract;
  known.guarantee.set(contract.guaranteed_hz,
                      2 + contract.guaranteed_hz * contract.deadline.value_or(kGuaranteeBurst).count() / 1e3);
  // An attempt without a frame would keep a removed route, and its reservations.
  for (const auto& [id, attempt] : attempts_)
    if (attempt.task == task && !known.frames.contains(attempt.frame) &&
        std::ranges::count(routes, attempt.route, &RouteOffer::id) == 0)
      actions_.push_back({.kind = Action::Kind::kCancel, .task = task, .attempt = id});
}

void Dispatcher::hold(const std::string& link, bool is_held) {
  if (is_held ? !held_links_.insert(link).second : held_links_.erase(link) == 0) return;
  record_call(recorder_, "hold", link, is_held);
  for (const auto& [id, task] : tasks_) set_routes(id, Contract(task.contract), std::vector(task.offered));
}

std::vector<std::uint32_t> Dispatcher::wanted_cuts(TaskId task, RouteId route) const {
  const std::vector<RouteState>& routes = tasks_.at(task).routes;
  const auto found = std::ranges::find(routes, route, &RouteState::id);
  return found == routes.end() ? std::vector<std::uint32_t>() : found->ladder.wanted();
}

void Dispatcher::set_cut_ready(Millis now, TaskId task, RouteId route, std::uint32_t blocks, bool is_ready) {
  record_call(recorder_, "cut", now, task, route, blocks, is_ready);
  for (RouteState& known : tasks_.at(task).routes)
    if (known.id == route) known.ladder.set_ready(now, blocks, is_ready);
}

FrameId Dispatcher::submit(Millis now, TaskId task, const Submission& submission) {
  record_call(recorder_, "submit", now, task, submission);
  Task& known = tasks_.at(task);
  const std::optional<Millis> deadline = known.contract.deadline;
  if (active_.insert(task).second) known.owed_since = Millis::max();
  known.frames[last_id_ + 1] = {
      .submission = submission, .entered = now, .due = deadline ? submission.arrived + *deadline : Millis::max()};
  ++known.waiting;
  return known.newest = ++last_id_;
}

void Dispatcher::end(Millis now, AttemptId attempt, const Ending& ending) {
  using enum Ending::Kind;
  record_call(recorder_, "end", now, attempt, ending);
  const auto removed = attempts_.extract(attempt);
  if (!removed) return;
  const Attempt& ended = removed.mapped();
  // A node's queue drops a frame before its deadline, so a later report shows a slow route.
  const bool is_measured = ending.kind == kResult || ending.kind == kTimeout ||
                           (ending.kind == kDropped && (now - ended.began) / kOverdueFactor > ended.deadline);
  // The node reports the time of its lost work too.
  const bool was_preempted = ended.engine != nullptr && ended.engine->was_preempted(attempt);
  if (ended.engine != nullptr) ended.engine->end(attempt);
  if (ended.link != nullptr && ended.link->end(now, attempt, is_measured)) shortfalls_[ended.link] = now + kShortfallTime;
  if (ended.link != nullptr && ending.kind == kDropped) ended.link->note_loss(now);
  const auto owner = tasks_.find(ended.task);
  if (owner == tasks_.end()) return;
  Task& task = owner->second;
  const auto frame = task.frames.find(ended.frame);
  const bool has_frame = frame != task.frames.end();
  const bool has_result = ending.kind == kResult || ending.kind == kShortCut;
  const auto route = std::ranges::find(task.routes, ended.route, &RouteState::id);
  if (route != task.routes.end() && ended.cut)
    route->ladder.observe(now, *ended.cut,
                          {ending.kind == kWithdrawn ? Millis(0) : now - ended.began, ending.cut_times,
                           ending.kind == kDropped || ending.was_shed});
  if (route != task.routes.end() && is_measured) {
    add_demands(task.routes, -task.contract.guaranteed_hz);
    observe_route(now, *route, ended.cut,
                  {.took = now - ended.began,
                   .was_alone = ended.was_alone && !was_preempted,
                   .has_won = has_frame && has_result,
                   .is_on_time = has_result && now <= ended.due,
                   .engine_time = was_preempted ? std::nullopt : ending.engine_time});
    add_demands(task.routes, task.contract.guaranteed_hz);
  }
  if (!has_frame) return;
  std::erase(frame->second.attempts, attempt);
  if (frame->second.is_waiting()) ++task.waiting;
  if (ending.kind == kWithdrawn) {
    std::erase(frame->second.tried, ended.route);
    frame->second.overdue_at = now;
  }
  if (ending.kind == kTimeout && frame->second.is_waiting() && !task.contract.may_drop && route != task.routes.end())
    restart(now, task, *route, frame->second);
  if (const Frame& own = frame->second; ending.kind == kDropped && own.is_waiting()) {
    const auto has_time = [&](const RouteState& other) {
      return std::ranges::count(own.tried, other.id) == 0 && now + other.least <= own.due;
    };
    if (own.submission.is_ordered || !task.contract.may_duplicate || std::ranges::none_of(task.routes, has_time))
      drop(now, ended.task, task, ended.frame, own.is_guaranteed, "drop by a node");
  }
  if (!has_result) return;
  if (const VideoLevels* levels = route == task.routes.end() ? nullptr : levels_of(task.contract, *route))
    task.account.earn(*levels);
  else if (route != task.routes.end() && route->terms.option.empty())
    task.account.earn_exact();
  if (now > ended.due && task.may_drop()) {
    if (frame->second.is_guaranteed) note_shortfall(now, task);
    // A task that cannot be on time at all must not take every turn.
    if (!task.routes.empty() && ended.began + task.routes.front().least <= ended.due) task.served.add(now, -1);
  }
  task.newest_complete = std::max(task.newest_complete, ended.frame);
  remove(ended.task, task, ended.frame, true);
}

void Dispatcher::restart(Millis now, const Task& task, const RouteState& tried, Frame& frame) {
  const auto local = std::ranges::find(task.routes, nullptr, &RouteState::link);
  Submission again = frame.submission;
  again.preferred = tried.link != nullptr && local != task.routes.end() ? local->id : tried.id;
  again.forced_at = now;
  again.timeout_at += now - frame.entered;
  frame = {.submission = again, .entered = now, .due = frame.due, .has_timed_out = true};
}

void Dispatcher::withdraw(TaskId task, FrameId frame) {
  record_call(recorder_, "withdraw", task, frame);
  if (Task& known = tasks_.at(task); known.frames.contains(frame)) remove(task, known, frame, false);
}

void Dispatcher::remove(TaskId id, Task& task, FrameId frame, bool keeps_links) {
  const auto removed = task.frames.extract(frame);
  if (removed.mapped().is_waiting()) --task.waiting;
  if (task.frames.empty()) active_.erase(id);
  for (const AttemptId attempt : removed.mapped().attempts) {
    const Attempt& running = attempts_.at(attempt);
    if (!keeps_links || running.link == nullptr || std::ranges::count(task.offered, running.route, &RouteOffer::id) == 0)
      actions_.push_back({.kind = Action::Kind::kCancel, .task = id, .frame = frame, .attempt = attempt});
  }
}

void Dispatcher::explain(Millis now, const Task& task, FrameId frame, const std::string& decision) {
  const Frame& own = task.frames.at(frame);
  const bool is_guaranteed = own.has_started ? own.is_guaranteed : task.guarantee.has_token(now);
  std::string line = fmt::format("=> {}: frame {}, {:.0f} ms old, {}", decision, frame, (now - own.submission.arrived).count(),
                                 is_guaranteed ? "guaranteed" : "spare");
  for (const RouteState& route : task.routes) {
    const char* state = route.has_room(now, !is_guaranteed || route.is_standby()) ? "has room" : "is full";
    if (route.link != nullptr && route.link->has_room(now, route.link_work(is_guaranteed)) && route.engine != nullptr &&
        !route.engine->has_room(now, route.engine_work(!is_guaranteed || route.is_standby())))
      state = "waits for its engine";
    line += fmt::format("; {} route {} {}, takes {:.0f} ms, {:.0f} ms without a queue", route.link != nullptr ? "link" : "local",
                        route.id, state, route.predict(now, is_guaranteed).count(), route.least.count());
  }
  reasons_.push_back(std::move(line));
}

void Dispatcher::note_shortfall(Millis now, const Task& task) {
  for (const RouteState& route : task.routes)
    if (!route.is_standby() && lane_of(route) != nullptr) shortfalls_[lane_of(route)] = now + kShortfallTime;
}

bool Dispatcher::has_shortfall(Millis now, const Task& task) const {
  return std::ranges::any_of(task.routes, [&](const RouteState& route) {
    const auto until = shortfalls_.find(lane_of(route));
    return !route.is_standby() && until != shortfalls_.end() && now < until->second;
  });
}

void Dispatcher::drop(Millis now, TaskId id, Task& task, FrameId frame, bool is_guaranteed, const char* decision) {
  if (is_guaranteed) note_shortfall(now, task);
  // Equal shares are shares of results on time.
  if (task.frames.at(frame).has_started) task.served.add(now, -1);
  if (recorder_) explain(now, task, frame, decision);
  actions_.push_back({.kind = Action::Kind::kDrop, .task = id, .frame = frame, .is_guaranteed = is_guaranteed});
  remove(id, task, frame, true);
}

void Dispatcher::drop_stale(Millis now, TaskId id, Task& task) {
  Millis least = task.routes.empty() ? Millis(0) : Millis::max();
  for (const RouteState& route : task.routes) least = std::min(least, route.least);
  const Millis period = task.contract.period;
  // Otherwise a task whose frames all come too late would get no result.
  const bool infers_successors = period > Millis(0) && (now - task.started_at).count() * task.contract.guaranteed_hz < 1e3;
  for (auto next = task.frames.begin(); next != task.frames.end();) {
    const auto& [frame_id, frame] = *next++;
    if (now + least <= frame.due) break;
    const bool has_successor =
        frame_id < task.newest || (infers_successors && now > frame.submission.arrived + kSuccessorPeriods * period);
    // A running frame may still give a late result, until it holds up another one.
    // A preempted run would take the engine's next idle time from a newer frame.
    const auto is_preempted = [&](AttemptId attempt) {
      const Attempt& running = attempts_.at(attempt);
      return running.engine != nullptr && running.engine->was_preempted(attempt);
    };
    const bool holds_up_another =
        frame_id < task.newest_complete || (frame_id < task.newest && std::ranges::any_of(frame.attempts, is_preempted));
    const bool is_stale = frame.is_waiting() ? has_successor : now >= frame.due && holds_up_another;
    if (!is_stale || frame.submission.is_ordered) continue;
    const bool is_guaranteed = frame.has_started ? frame.is_guaranteed : task.guarantee.has_token(now);
    drop(now, id, task, frame_id, is_guaranteed, frame.is_waiting() ? "drop while waiting" : "drop while running");
  }
}

void Dispatcher::drop_replaced(Millis now, TaskId id, Task& task) {
  const Contract& contract = task.contract;
  const auto is_slow_standby = [&](const RouteState& route) {
    return route.is_standby() && route.terms.engine_time.count() * contract.guaranteed_hz > 1e3 * route.terms.workers;
  };
  const bool is_lowered = contract.period > Millis(0);
  if (task.routes.empty() || !(is_lowered || std::ranges::all_of(task.routes, is_slow_standby))) return;
  const bool has_link = std::ranges::any_of(task.routes, [](const RouteState& route) { return route.link != nullptr; });
  for (auto next = task.frames.begin(); next != task.frames.end() && next->first < task.newest;) {
    const auto& [frame_id, frame] = *next++;
    if (has_link && now - frame.submission.arrived < kLinkBacklogMax) break;
    if (frame.has_started || !frame.submission.is_replaceable) continue;
    // The newer frame inherits the guarantee, which is unmet only once the task has been behind it for a deadline.
    if (task.guarantee.has_token(now)) task.owed_since = std::clamp(task.owed_since, now - 2 * *contract.deadline, now);
    drop(now, id, task, frame_id, now - task.owed_since > *contract.deadline, "drop for a newer frame");
  }
}

std::optional<Dispatcher::Candidate> Dispatcher::choose(Millis now) {
  std::vector<Candidate> candidates;
  for (const TaskId id : active_) {
    Task& task = tasks_.at(id);
    std::optional<Candidate> next = Selection(now, id, task, attempts_).best();
    if (!next) continue;
    // Admission has promised deadlines under this order.
    next->is_by_deadline = next->is_guaranteed && !next->route->is_standby() && !has_shortfall(now, task);
    candidates.push_back(*next);
  }
  if (candidates.empty()) return std::nullopt;
  // On an engine that a task relies on, priority goes before reservations, as it would in a plan without the server.
  std::map<const EngineLane*, std::int64_t> urgent_priorities;
  for (const Candidate& one : candidates) {
    if (!one.is_urgent) continue;
    std::int64_t& highest = urgent_priorities.try_emplace(one.route->engine, one.priority).first->second;
    highest = std::max(highest, one.priority);
  }
  std::erase_if(candidates, [&](const Candidate& one) {
    const auto urgent = urgent_priorities.find(one.route->engine);
    return one.route->link == nullptr && urgent != urgent_priorities.end() && urgent->second > one.priority;
  });
  const Candidate first = std::ranges::min(candidates, {}, &Candidate::rank);
  Candidate chosen = first;
  // Equal counts are not enough for cameras that share a slow engine: two turns in a row leave the others blind for seconds.
  const auto takes_turns = [&](const Candidate& one) {
    return is_lowered_local(tasks_.at(one.task).contract, *one.route) && one.route->engine == first.route->engine &&
           one.priority == first.priority && one.route->engine_time <= kOverdueFactor * first.route->engine_time;
  };
  const auto turn = [&](const Candidate& one, bool is_among_equals) {
    const Task& task = tasks_.at(one.task);
    const bool is_due = (now - task.started_at + one.route->engine_time).count() * task.contract.guaranteed_hz > 1e3;
    return std::pair(is_among_equals || !one.is_guaranteed || !is_due, task.started_at);
  };
  for (const Candidate& other : candidates) {
    if (other.is_optional) continue;
    const std::string& group = tasks_.at(other.task).contract.group;
    const bool is_equal = !group.empty() && group == tasks_.at(chosen.task).contract.group;
    if (takes_turns(chosen) && takes_turns(other) ? turn(other, is_equal) < turn(chosen, is_equal)
                                                  : is_equal && other.served < std::min(chosen.served, first.served - kGroupLag))
      chosen = other;
  }
  return chosen;
}

std::uint8_t Dispatcher::lowered_quantiser(Millis now, Task& task, const Frame& frame, const RouteState& route) {
  const VideoLevels* const levels = levels_of(task.contract, route);
  // Fewer bytes do not help a frame that has waited for an engine.
  if (levels == nullptr || route.full_at < frame.entered) return 0;
  return task.account.spend(*levels, static_cast<std::size_t>((now - frame.entered) / (kWaitPerLevel * route.allowance)));
}

bool Dispatcher::note_full_links(Millis now, Task& task) {
  if (task.waiting == 0) return false;
  for (RouteState& route : task.routes) {
    if (levels_of(task.contract, route) == nullptr) continue;
    if (route.link->has_room(now, route.link_work(task.guarantee.has_token(now)))) continue;
    route.full_at = now;
    route.link->note_full(now);
  }
  return std::ranges::count(task.routes, now, &RouteState::full_at) > 0;
}

void Dispatcher::start(Millis now, const Candidate& chosen) {
  Task& task = tasks_.at(chosen.task);
  Frame& frame = task.frames.at(chosen.frame);
  RouteState& route = *chosen.route;
  const bool is_congested = route.link != nullptr && route.link->full_at() >= std::min(frame.entered, now - kCongestedFor);
  const AttemptId id = ++last_id_;
  std::optional<CutLadder::Choice> cut;
  // A retry takes the planned cut. The age of a backlog that may not be dropped must not rule out the cuts that would clear it.
  if (route.ladder.has_cuts() && !frame.has_started && !frame.submission.is_ordered)
    cut = route.ladder.choose(
        now, std::min(frame.submission.timeout_at - now, task.may_drop() ? frame.due - now : route.task_deadline));
  const std::uint32_t other_cut = cut && !cut->is_planned ? cut->cut.blocks : 0;
  if (recorder_)
    explain(now, task, chosen.frame,
            fmt::format("{} on {} route {} as attempt {}{}", chosen.is_hedge ? "hedge" : "start",
                        route.link != nullptr ? "link" : "local", route.id, id,
                        other_cut > 0 ? fmt::format(", cut {}", other_cut) : ""));
  frame.overdue_at = Selection(now, chosen.task, task, attempts_).overdue_at(frame, route);
  if (cut && frame.overdue_at > now) frame.overdue_at += cut->delay;
  const bool is_alone = route.link != nullptr ? route.link->is_idle() : route.engine == nullptr || !route.engine->is_occupied();
  attempts_[id] = {chosen.task,         chosen.frame, route.id,   now,      frame.due,
                   route.task_deadline, route.engine, route.link, is_alone, cut};
  actions_.push_back({.kind = Action::Kind::kStart,
                      .task = chosen.task,
                      .frame = chosen.frame,
                      .attempt = id,
                      .route = route.id,
                      .is_guaranteed = chosen.is_guaranteed,
                      .is_standby = chosen.is_standby,
                      .is_hedge = chosen.is_hedge,
                      .is_congested = is_congested,
                      .quantiser = lowered_quantiser(now, task, frame, route),
                      .cut = other_cut});
  claim_lanes(now, id, route, cut, route.link_work(chosen.is_guaranteed),
              route.engine_work(!chosen.is_guaranteed || route.is_standby(), chosen.is_urgent));
  route.limit.take(now);
  if (route.link == nullptr && now + route.typical > frame.due) route.probe_at = now + kEngineProbeRest * route.typical;
  if (!std::exchange(frame.has_started, true)) {
    task.started_at = now;
    frame.is_guaranteed = chosen.is_guaranteed;
    if (chosen.is_guaranteed) task.guarantee.take(now);
    // Each frame that starts pays for one period of the guarantee.
    if (task.owed_since != Millis::max() && task.contract.guaranteed_hz > 0)
      task.owed_since += Millis(1e3 / task.contract.guaranteed_hz);
    if (task.owed_since > now) task.owed_since = Millis::max();
    task.served.add(now, 1);
  }
  if (frame.is_waiting()) --task.waiting;
  frame.attempts.push_back(id);
  frame.tried.push_back(route.id);
  if (route.is_standby()) return;
  double shares = 0;
  for (const RouteState& one : task.routes) shares += one.terms.share;
  route.credit -= 1;
  for (RouteState& one : task.routes) one.credit = std::clamp(one.credit + one.terms.share / shares, -kCreditMax, kCreditMax);
}

std::vector<Action> Dispatcher::step(Millis now) {
  for (auto next = active_.begin(); next != active_.end();) {
    const TaskId id = *next++;
    if (Task& task = tasks_.at(id); task.may_drop()) {
      drop_stale(now, id, task);
      drop_replaced(now, id, task);
    }
  }
  while (const std::optional<Candidate> chosen = choose(now)) start(now, *chosen);
  bool has_changed = !actions_.empty();
  for (const TaskId id : active_) has_changed = note_full_links(now, tasks_.at(id)) || has_changed;
  if (has_changed) record_call(recorder_, "step", now);
  for (const std::string& reason : std::exchange(reasons_, {})) recorder_(reason);
  return std::exchange(actions_, {});
}

Millis Dispatcher::next_check(Millis now, TaskId task, FrameId frame) const {
  const Task& known = tasks_.at(task);
  const auto found = known.frames.find(frame);
  if (found == known.frames.end()) return Millis::max();
  const Frame& own = found->second;
  const bool is_undecided = own.is_waiting() || now >= own.overdue_at;
  const Millis next =
      is_undecided ? now + std::clamp(kRecheckShare * (now - own.entered), kRecheckMin, kRecheckMax) : own.overdue_at;
  return known.may_drop() && own.due > now ? std::min(next, own.due) : next;
}

}  // namespace tideline::dispatch
