#include "research/sim/adapt/simulator.h"

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "research/sim/adapt/scenario.h"
#include "runtime/adapt/model_replanner.h"
#include "runtime/adapt/route_offers.h"
#include "runtime/dispatch/dispatch_executor.h"

namespace tideline::adapt {
namespace {

constexpr Millis kSimulatedInterval{2000};
constexpr Millis kSimulatedTick{250};
constexpr Millis kFramePeriod{500};
constexpr Millis kRequestTimeout{30'000};
// Enough for the longest hold of an unreliable link and the longest retry delay.
constexpr Millis kFramesEnd = kFaultsEnd + 20 * kSimulatedInterval;
constexpr std::size_t kWindow = 8;
constexpr double kNoise = 0.05;
// The final plan may cost so much more than the best: kGainMin, and the error of the estimates.
constexpr double kBestSlack = 1.1;
// An outage explains retries for so long after its end.
constexpr Millis kAftermath{10'000};
// With the source alone as a standby, a request takes at most so many times as long as there, for each node, and the slack.
constexpr double kWaitFactor = 3;
constexpr Millis kWaitSlack{1500};
// A blocked operation looks again after this time.
constexpr Millis kBlockedPeriod{100};

PlanRequest request_of(const Scenario& scenario) {
  return {.cost = {.cluster = &scenario.cluster,
                   .profiles = std::vector<const Profile*>(scenario.cluster.nodes.size(), &scenario.profile)},
          .question = {.keep_on_source = scenario.keep_on_source}};
}

class Simulation {
 public:
  Simulation(std::uint64_t seed, const SimulationOptions& options)
      : options_(options),
        random_(seed),
        scenario_(make_scenario(random_)),
        planner_(request_of(scenario_), 0),
        state_(scenario_.cluster, {.switch_interval = kSimulatedInterval}) {}

  SimulationResult run() && {
    result_.counts.faults = scenario_.faults.size();
    for (const Fault& fault : scenario_.faults)
      at(fault.from, [this, &fault] { trace([&] { return "fault: " + describe(scenario_.cluster, fault); }); });
    tick();
    next_frame();
    while (!events_.empty() && events_.begin()->first <= kFramesEnd + kRequestTimeout + kSimulatedTick) {
      auto event = events_.extract(events_.begin());
      now_ = event.key();
      event.mapped()();
    }
    if (!requests_.empty()) violate("one result", fmt::format("request {} never ended", requests_.begin()->first));
    return std::move(result_);
  }

 private:
  enum class Outcome : std::uint8_t { kDone, kRefused, kTimedOut };
  // Work on some links and the nodes at their ends.
  struct Operation {
    std::vector<std::uint32_t> links;
    Millis since;  // a node that was killed after this time has lost it
    Millis deadline;
    std::function<void(Outcome)> done;
  };
  struct Installed {
    PlanId plan = 0;
    Millis since{0};
  };
  struct Attempt {
    dispatch::FrameId request = 0;
    InstallId on = 0;
  };
  struct Request {
    Millis arrived{0};
    std::uint32_t failures = 0;
    std::optional<InstallId> local = {};  // the source alone, if that was ready
    Millis check_at = Millis::max();
  };

  void at(Millis time, std::function<void()> event) { events_.emplace(time, std::move(event)); }

  template <class Line>
  void trace(Line line) const {
    if (options_.trace) options_.trace(now_, line());
  }

  void violate(const std::string& invariant, std::string detail) {
    if (std::ranges::find(result_.violations, invariant, &Violation::invariant) == result_.violations.end())
      result_.violations.push_back({invariant, now_, std::move(detail)});
  }

  double noisy(double value) { return value * random_.uniform(1 - kNoise, 1 + kNoise); }

  // The speeds of now, with everything up.
  Conditions speeds() const {
    Conditions truth = nominal_conditions(scenario_.cluster);
    for (const Fault& fault : scenario_.faults) {
      if (now_ < fault.from || now_ >= fault.to) continue;
      if (fault.kind == Fault::Kind::kSlowdown) truth.nodes[fault.index].slowdown = fault.factor;
      if (fault.kind == Fault::Kind::kBandwidth) truth.links[fault.index].bandwidth = fault.factor;
      if (fault.kind == Fault::Kind::kDelay)
        truth.links[fault.index].rtt = scenario_.cluster.links[fault.index].rtt + Millis(fault.factor);
    }
    return truth;
  }

  bool hits(const Fault& outage, std::uint32_t link) const {
    const Link& known = scenario_.cluster.links[link];
    if (outage.kind == Fault::Kind::kCut) return outage.index == link;
    return known.from == static_cast<NodeId>(outage.index) || known.to == static_cast<NodeId>(outage.index);
  }

  // Without what was out at any time since then.
  Conditions up_since(Millis since) const {
    Conditions truth = speeds();
    for (const Fault& fault : scenario_.faults)
      for (std::uint32_t link = 0; link < truth.links.size(); ++link)
        if (fault.is_outage() && fault.from <= now_ && fault.to > since && hits(fault, link)) truth.links[link].is_up = false;
    return truth;
  }

  void begin(Operation operation, Millis duration) {
    const Millis end = std::min(now_ + duration, operation.deadline);
    const bool is_in_time = now_ + duration <= operation.deadline;
    at(end, [this, is_in_time, started = std::make_shared<Operation>(std::move(operation))] { complete(started, is_in_time); });
  }

  void complete(const std::shared_ptr<Operation>& operation, bool is_in_time) {
    bool is_blocked = !is_in_time, is_refused = false;
    for (const Fault& fault : scenario_.faults) {
      if (!fault.is_outage() || fault.from > now_) continue;
      if (std::ranges::none_of(operation->links, [&](std::uint32_t link) { return hits(fault, link); })) continue;
      if (fault.kind == Fault::Kind::kKill)
        is_refused = is_refused || fault.to > operation->since;
      else
        is_blocked = is_blocked || fault.to > now_;
    }
    if (!is_blocked) return operation->done(is_refused ? Outcome::kRefused : Outcome::kDone);
    if (now_ >= operation->deadline) return operation->done(Outcome::kTimedOut);
    at(std::min(now_ + kBlockedPeriod, operation->deadline), [this, operation] { complete(operation, true); });
  }

  // How long a transfer that reaches the link at `from` waits for the earlier ones. The bytes of a cancelled request stay.
  Millis enqueue(std::uint32_t link, Millis from, Millis duration) {
    std::map<Millis, Millis>& busy = transfers_[link];
    std::erase_if(busy, [&](const auto& transfer) { return transfer.second <= now_; });
    Millis start = from;
    for (const auto& [begins, ends] : busy)
      if (begins < start + duration && ends > start) start = ends;
    if (duration > Millis(0)) busy[start] = start + duration;
    return start - from;
  }

  // Runs one request by the installation. Its samples are observed if it succeeds.
  void execute(InstallId id, Millis deadline, std::function<void(Outcome)> done) {
    const Installed installed = installed_.at(id);
    const KnownPlan& known = planner_.known(installed.plan);
    const Cluster now = cluster_under(scenario_.cluster, speeds());
    CostInput cost = request_of(scenario_).cost;
    cost.cluster = &now;
    const Estimate real = *estimate(cost, known.plan);
    RunAnswer answer;
    Millis receive{0};
    Millis elapsed{0};
    Millis queued{0};
    for (const StageEstimate& stage : real.stages) {
      StageReport report{
          .node = stage.node, .compute = Millis(noisy(stage.compute.count())), .stage = stage.at, .receive = receive};
      elapsed += stage.compute;
      if (const auto hop = std::ranges::find(real.hops, stage.at, &HopEstimate::at); hop != real.hops.end()) {
        receive = Millis(noisy(hop->forward.count()));
        report.back = hop->back;
        const Millis wait = enqueue(hop->link, now_ + elapsed, hop->forward);
        queued += wait;
        elapsed += wait + hop->forward + hop->rtt / 2;
        const Millis round_trip = wait + Millis(noisy(hop->rtt.count()));
        report.send = receive + hop->back + round_trip;
        const double bytes_per_s = now.links[hop->link].bytes_per_s;
        report.path = {static_cast<std::uint64_t>(1e6 * round_trip.count()), static_cast<std::uint64_t>(bytes_per_s),
                       static_cast<std::uint64_t>(bytes_per_s * wait.count() / 1e3)};
        report.bytes = hop->bytes;
      }
      answer.stages.push_back(std::move(report));
    }
    const auto finish = [this, done = std::move(done),
                         samples =
                             samples_of(scenario_.cluster, known.estimate, answer, queued > Millis(0) ? 1 : 0)](Outcome outcome) {
      if (outcome == Outcome::kDone) seen_.samples.insert(seen_.samples.end(), samples.begin(), samples.end());
      done(outcome);
    };
    begin({links_of(known.estimate), installed.since, deadline, finish}, real.latency + queued);
  }

  void next_frame() {
    if (now_ >= kFramesEnd) return check_final_plan();
    at(now_ + kFramePeriod, [this] { next_frame(); });
    if (requests_.size() >= kWindow) return;
    ++result_.counts.requests;
    const dispatch::FrameId number = dispatcher_.submit(now_, task_, {.arrived = now_, .forced_at = now_ + kRequestTimeout / 2});
    requests_[number].arrived = now_;
    for (const dispatch::RouteOffer& route : routes_)
      if (planner_.known(installed_.at(route.id).plan).estimate.hops.empty()) requests_[number].local = route.id;
    at(now_ + kRequestTimeout, [this, number] {
      if (requests_.contains(number)) lose(number);
    });
    run_dispatcher();
  }

  // Performs the dispatcher's actions, and sets the timers of the requests.
  void run_dispatcher() {
    for (const dispatch::Action& action : dispatcher_.step(now_)) {
      if (action.kind == dispatch::Action::Kind::kStart) start(action);
      if (action.kind == dispatch::Action::Kind::kCancel && attempts_.erase(action.attempt) > 0) {
        dispatcher_.end(now_, action.attempt, {dispatch::Ending::Kind::kFailure});
        at(now_, [this] { run_dispatcher(); });
      }
    }
    for (auto& [number, request] : requests_) {
      const Millis next = dispatcher_.next_check(now_, task_, number);
      if (next == Millis::max() || (request.check_at > now_ && request.check_at <= next)) continue;
      request.check_at = next;
      at(next, [this, number = number] {
        if (requests_.contains(number)) run_dispatcher();
      });
    }
  }

  void start(const dispatch::Action& action) {
    const Request& request = requests_.at(action.frame);
    result_.counts.hedges += action.is_hedge ? 1 : 0;
    result_.counts.retries += !action.is_hedge && request.failures > 0 ? 1 : 0;
    attempts_[action.attempt] = {.request = action.frame, .on = action.route};
    const Plan& plan = planner_.known(installed_.at(action.route).plan).plan;
    const PlanSegment& first = plan.segments.front();
    if (scenario_.keep_on_source > 0 && (first.at != 0 || first.last_block + 1 < scenario_.keep_on_source))
      violate("keep on source", planner_.name(installed_.at(action.route).plan));
    execute(action.route, request.arrived + kRequestTimeout, [this, key = action.attempt](Outcome outcome) {
      end(key, outcome);
      run_dispatcher();
    });
  }

  void end(dispatch::AttemptId key, Outcome outcome) {
    using enum dispatch::Ending::Kind;
    // It was cancelled meanwhile.
    if (!attempts_.contains(key)) return;
    const Attempt attempt = attempts_.extract(key).mapped();
    dispatcher_.end(now_, key, {outcome == Outcome::kDone ? kResult : outcome == Outcome::kTimedOut ? kTimeout : kFailure});
    if (outcome == Outcome::kRefused) return retry(attempt.request, attempt.on);
    if (outcome == Outcome::kDone && requests_.contains(attempt.request)) check_wait(requests_.extract(attempt.request).mapped());
  }

  // Without the routes that have failed, until the controller has heard of it.
  void offer_routes() {
    std::erase_if(routes_, [&](const dispatch::RouteOffer& route) { return failed_.contains(route.id); });
    const auto has_link = [](const dispatch::RouteOffer& route) { return !route.terms.link.empty(); };
    dispatcher_.offer(task_, {.may_duplicate = std::ranges::any_of(routes_, has_link)}, routes_);
  }

  void check_wait(const Request& request) {
    if (!request.local || !installed_.contains(*request.local)) return;
    double slowdown = 1;
    for (const Fault& fault : scenario_.faults)
      if (fault.kind == Fault::Kind::kSlowdown && static_cast<NodeId>(fault.index) == scenario_.cluster.source &&
          fault.from <= now_)
        slowdown = std::max(slowdown, fault.factor);
    const Millis alone = slowdown * planner_.known(installed_.at(*request.local).plan).estimate.latency;
    if (now_ - request.arrived > kWaitFactor * static_cast<double>(scenario_.cluster.nodes.size()) * alone + kWaitSlack)
      violate("bounded wait",
              fmt::format("{}, and {} on the source alone", format_millis(now_ - request.arrived), format_millis(alone)));
  }

  void retry(std::uint64_t number, InstallId id) {
    const auto explains = [&](const Fault& fault) {
      return fault.is_outage() && fault.from <= now_ && fault.to > std::min(installed_since_.at(id), now_ - kAftermath);
    };
    if (std::ranges::none_of(scenario_.faults, explains)) violate("no needless retry", fmt::format("request {}", number));
    report_failure(id);
    failed_.insert(id);
    offer_routes();
    if (requests_.contains(number) && ++requests_.at(number).failures >= dispatch::kAttemptsMax) lose(number);
  }

  void lose(std::uint64_t number) {
    const Millis arrived = requests_.at(number).arrived;
    requests_.erase(number);
    dispatcher_.withdraw(task_, number);
    ++result_.counts.failed;
    const std::vector<PlanId> possible = planner_.propose(up_since(arrived));
    if (!possible.empty())
      violate("no loss",
              fmt::format("request {} failed, although '{}' worked throughout", number, planner_.name(possible.front())));
  }

  void report_failure(InstallId id) {
    seen_.failures.push_back({id, "a node is gone"});
    wake();
  }

  void wake() {
    if (!std::exchange(is_woken_, true)) at(now_ + Millis(1), [this] { control(); });
  }

  void tick() {
    if (now_ >= kFramesEnd && requests_.empty()) return;
    control();
    at(now_ + kSimulatedTick, [this] { tick(); });
  }

  void control() {
    is_woken_ = false;
    seen_.now = now_;
    Decision decision = options_.step(std::move(state_), std::exchange(seen_, {}), planner_);
    state_ = std::move(decision.state);
    routes_ = offers_.follow(decision.routes, decision.facts);
    offer_routes();
    for (const Action& action : decision.actions) perform(action);
    if (installed_.size() > 2 * scenario_.cluster.nodes.size() + 2 || probes_ > scenario_.cluster.links.size())
      violate("bounded resources", fmt::format("{} installations and {} probes", installed_.size(), probes_));
    run_dispatcher();
  }

  void perform(const Action& action) {
    const InstallId id = action.installation;
    const auto note = [&](std::string_view verb) {
      trace([&] { return fmt::format("{} '{}' {}", verb, planner_.name(action.plan), action.why); });
    };
    const auto report = [this, id](Outcome outcome) {
      if (outcome != Outcome::kDone) return report_failure(id);
      seen_.ready.push_back(id);
      wake();
    };
    switch (action.kind) {
      case Action::Kind::kInstall:
        note("install");
        installed_[id] = {action.plan, now_};
        installed_since_[id] = now_;
        return begin({links_of(planner_.known(action.plan).estimate), now_, now_ + 4 * kRequestTimeout, report},
                     Millis(random_.log_uniform(20, 1000)));
      case Action::Kind::kTrial: note("try"); return execute(id, now_ + kRequestTimeout, report);
      case Action::Kind::kSwitch: note(action.is_fail_over ? "fail over to" : "switch to"); return count_switch(action);
      case Action::Kind::kDrain:
        note("drain");
        installed_.erase(id);
        return;
      case Action::Kind::kAbort:
        note("abort");
        installed_.erase(id);
        for (const auto& [key, attempt] : std::map(attempts_))
          if (attempt.on == id) end(key, Outcome::kRefused);
        return;
      case Action::Kind::kProbe: return probe(action);
    }
  }

  void count_switch(const Action& action) {
    if (!action.from) return;
    ++result_.counts.switches;
    if (!action.is_fail_over && now_ - switched_at_ < kSimulatedInterval - Millis(1e-6))
      violate("bounded switches", fmt::format("{} after the previous one", format_millis(now_ - switched_at_)));
    switched_at_ = now_;
  }

  // The echo takes the first usable route to the link's near end.
  void probe(const Action& action) {
    const std::vector<Link>& links = scenario_.cluster.links;
    std::vector<std::uint32_t> path{action.link};
    while (links[path.back()].from != scenario_.cluster.source) {
      const auto before = std::ranges::find(links, links[path.back()].from, &Link::to);
      path.push_back(static_cast<std::uint32_t>(before - links.begin()));
    }
    const Conditions truth = speeds();
    Millis rtt{0};
    for (const std::uint32_t link : path) rtt += truth.links[link].rtt;
    ++probes_;
    const auto done = [this, action, link = truth.links[action.link]](Outcome outcome) {
      --probes_;
      const bool is_up = outcome == Outcome::kDone;
      const Millis took(action.measures ? 15 : 0);
      const double bytes_per_ms = scenario_.cluster.links[action.link].bytes_per_s * link.bandwidth / 1e3;
      seen_.links.push_back({action.link, is_up, took, 2 * took.count() * bytes_per_ms});
      if (is_up && action.measures) {
        seen_.samples.push_back({Sample::Kind::kBandwidth, action.link, noisy(link.bandwidth)});
        seen_.samples.push_back({Sample::Kind::kRoundTrip, action.link, noisy(link.rtt.count())});
      }
      if (!is_up) wake();
    };
    begin({path, now_, now_ + action.timeout, done}, rtt);
  }

  void check_final_plan() {
    if (routes_.empty()) return violate("best plan", "no plan is ready");
    const Conditions truth = speeds();
    const PlanId active = installed_.at(routes_.front().id).plan, best = planner_.propose(truth).front();
    const double cost = planner_.outlook(active, truth)->cost, least = planner_.outlook(best, truth)->cost;
    if (cost > kBestSlack * least)
      violate("best plan",
              fmt::format("'{}' costs {:.1f}, and '{}' {:.1f}", planner_.name(active), cost, planner_.name(best), least));
  }

  const SimulationOptions& options_;
  SeededRandom random_;
  const Scenario scenario_;
  ModelReplanner planner_;
  ControlState state_;
  RouteOffers offers_{scenario_.cluster, StandbyUse()};
  std::vector<dispatch::RouteOffer> routes_;
  std::set<InstallId> failed_;
  dispatch::Dispatcher dispatcher_;
  const dispatch::TaskId task_ = dispatcher_.add_task();
  Observation seen_;
  Millis now_{0};
  std::multimap<Millis, std::function<void()>> events_;  // of equal times in the order of their insertion
  std::map<InstallId, Installed> installed_;
  std::map<InstallId, Millis> installed_since_;  // also of removed ones
  std::map<std::uint64_t, Request> requests_;    // without a final result
  std::map<std::uint64_t, Attempt> attempts_;
  std::map<std::uint32_t, std::map<Millis, Millis>> transfers_;  // by link: from when to when it is busy
  std::size_t probes_ = 0;
  bool is_woken_ = false;
  Millis switched_at_ = kNever;
  SimulationResult result_;
};

}  // namespace

SimulationCounts& SimulationCounts::operator+=(const SimulationCounts& more) {
  faults += more.faults;
  requests += more.requests;
  retries += more.retries;
  failed += more.failed;
  switches += more.switches;
  hedges += more.hedges;
  return *this;
}

SimulationResult simulate(std::uint64_t seed, const SimulationOptions& options) { return Simulation(seed, options).run(); }

}  // namespace tideline::adapt
