// Goal: callers that know nothing of each other share a server. Method: real dispatchers, with gateways and a server that take
// their times on a virtual clock.
#include <array>
#include <cmath>
#include <deque>
#include <random>
#include <span>

#include <gmock/gmock.h>

#include "runtime/dispatch/dispatcher.h"

namespace tideline::dispatch {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::IsEmpty;

class SharedServer : public testing::Test {
 protected:
  static constexpr Millis kWhole{40}, kDeadline{560};
  static constexpr RouteId kRoute = 1;

  struct Caller {
    Dispatcher dispatcher;
    TaskId task = dispatcher.add_task();
    Millis period{0};  // 0: it sends a request when the previous one ends
    Millis gateway_free_at{0};
    double results = 0, depth = 0;  // sums
  };
  struct Tally {
    double sent = 0, on_time = 0;
    std::map<std::uint32_t, int> by_cut;
    double share() const { return on_time / sent; }
  };

  // The model has 100 equal blocks.
  CutTerms cut_at(std::uint32_t blocks) const {
    CutTerms cut{.blocks = blocks,
                 .gateway_time = gateway_slowdown_ * kWhole * blocks / 100,
                 .link_time = blocks > 0 ? link_time_ : Millis(0),
                 .server_time = kWhole * (100 - blocks) / 100};
    cut.latency = cut.gateway_time + cut.link_time + cut.server_time;
    return cut;
  }

  void add_callers(int count, Millis period) {
    const CutTerms planned = cut_at(planned_);
    RouteTerms terms{.latency = planned.latency,
                     .link = "up",
                     .link_time = kWhole / 8,
                     .cuts = {.planned = planned, .installs_ahead = installs_ahead_}};
    for (const std::uint32_t blocks : {25U, 55U, 75U})
      if (blocks != planned_) terms.cuts.others.push_back(cut_at(blocks));
    for (int i = 0; i < count; ++i) {
      Caller& caller = callers_.emplace_back();
      caller.period = period;
      caller.dispatcher.offer(caller.task, contract_, {{kRoute, terms}});
      events_.emplace(now_ + period * (i + std::uniform_real_distribution(0.0, 2.0)(random_)) / count, [&] { send(caller); });
    }
  }
  void add_load(double load) { add_callers(12, 12 * kWhole / load); }

  Tally run_for(Millis time) {
    tally_ = {};
    for (Caller& caller : callers_) caller.results = caller.depth = 0;
    for (const Millis end = now_ + time; events_.begin()->first < end;) {
      const auto event = events_.extract(events_.begin());
      now_ = event.key();
      event.mapped()();
    }
    return tally_;
  }
  Tally settle() {
    run_for(20s);
    return run_for(60s);
  }
  std::vector<std::uint32_t> installed() const { return callers_.front().dispatcher.wanted_cuts(callers_.front().task, kRoute); }

  Contract contract_;
  std::uint32_t planned_ = 0;
  double gateway_slowdown_ = 16;
  Millis link_time_{4};
  // Real over predicted times.
  double server_factor_ = 1, gateway_factor_ = 1, link_factor_ = 1;
  bool reports_load_ = true, installs_ahead_ = false, times_out_ = false;
  std::deque<Caller> callers_;

 private:
  void send(Caller& caller) {
    ++tally_.sent;
    caller.dispatcher.submit(now_, caller.task, {.arrived = now_, .forced_at = now_});
    for (const Action& action : caller.dispatcher.step(now_)) {
      if (action.kind != Action::Kind::kStart) continue;
      const CutTerms cut = cut_at(action.cut > 0 ? action.cut : planned_);
      CutTimes times{.gateway = gateway_factor_ * cut.gateway_time, .server = server_factor_ * cut.server_time};
      if (cut.blocks > 0) {
        times.gateway_wait = std::max(Millis(0), caller.gateway_free_at - now_);
        caller.gateway_free_at = now_ + times.gateway_wait + times.gateway;
      }
      ++tally_.by_cut[cut.blocks];
      ++caller.results;
      caller.depth += cut.blocks;
      if (times_out_ && times.gateway_wait + times.gateway > kDeadline) {
        caller.gateway_free_at = now_ + kDeadline;
        finish(now_ + kDeadline, caller, action, {Ending::Kind::kTimeout});
        continue;
      }
      events_.emplace(now_ + times.gateway_wait + times.gateway + link_factor_ * cut.link_time,
                      [=, this, &caller, due = now_ + kDeadline] { serve(caller, action, times, due); });
    }
    for (const std::uint32_t blocks : caller.dispatcher.wanted_cuts(caller.task, kRoute))
      events_.emplace(now_ + 1s,
                      [this, &caller, blocks] { caller.dispatcher.set_cut_ready(now_, caller.task, kRoute, blocks, true); });
    if (caller.period > 0s) events_.emplace(now_ + caller.period, [&] { send(caller); });
  }

  // The server runs requests by their deadlines, and sheds those that would be late while others wait.
  void serve(Caller& caller, const Action& action, CutTimes times, Millis due) {
    queue_.emplace(due, [=, this, &caller, arrived = now_]() mutable {
      Ending ending{.kind = Ending::Kind::kTimeout, .was_shed = reports_load_};
      if (queue_.empty() || now_ + times.server <= due) {
        load_ = 1 - (1 - load_ * std::exp((server_free_at_ - now_) / 500ms)) * std::exp(-times.server / 500ms);
        server_free_at_ = now_ + times.server;
        times.server_wait = now_ - arrived;
        times.server_load = reports_load_ && load_ >= 0.5 ? load_ : 0;
        ending = {.cut_times = times};
        tally_.on_time += server_free_at_ <= due ? 1 : 0;
      }
      finish(std::max(now_, server_free_at_), caller, action, ending);
    });
    start_next();
  }
  void finish(Millis at, Caller& caller, const Action& action, const Ending& ending) {
    events_.emplace(at, [this, &caller, action, ending] {
      caller.dispatcher.end(now_, action.attempt, ending);
      caller.dispatcher.withdraw(caller.task, action.frame);
      if (caller.period == 0s) send(caller);
      start_next();
    });
  }
  void start_next() {
    if (now_ >= server_free_at_ && !queue_.empty()) queue_.extract(queue_.begin()).mapped()();
  }

  std::mt19937 random_{1};
  std::multimap<Millis, std::function<void()>> events_, queue_;
  Millis now_{0}, server_free_at_{0};
  double load_ = 0;
  Tally tally_;
};

TEST_F(SharedServer, TheCutFollowsTheLoadInBothDirections) {
  add_load(1.25);
  EXPECT_GT(settle().share(), 0.97);
  EXPECT_THAT(installed(), ElementsAre(25, 55));
  server_factor_ = 1 / 0.7;
  EXPECT_GT(settle().share(), 0.93);
  server_factor_ = 0.4;
  EXPECT_THAT(settle().by_cut, ElementsAre(testing::Key(0)));
  run_for(10min);
  EXPECT_THAT(installed(), IsEmpty());
}

TEST_F(SharedServer, ALightLoadInstallsNothing) {
  add_load(0.6);
  EXPECT_GT(settle().share(), 0.99);
  EXPECT_THAT(installed(), IsEmpty());
}

TEST_F(SharedServer, CutsThatAreInstalledAheadStayUnusedUnderALightLoad) {
  installs_ahead_ = true;
  add_load(0.3);
  EXPECT_THAT(run_for(11min).by_cut, ElementsAre(testing::Key(0)));
  EXPECT_THAT(installed(), ElementsAre(25, 55));
}

TEST_F(SharedServer, ACallerThatFillsTheServerWithoutWaitingKeepsItsCut) {
  gateway_slowdown_ = 2;
  add_callers(1, 0s);
  EXPECT_THAT(settle().by_cut, ElementsAre(testing::Key(0)));
}

TEST_F(SharedServer, AServerThatReportsNoLoadGetsThePlannedCut) {
  reports_load_ = false;
  add_load(1.25);
  EXPECT_NEAR(settle().share(), 0.8, 0.01);
  EXPECT_THAT(installed(), IsEmpty());
}

TEST_F(SharedServer, ACutThatTheLinkCannotCarryIsNotInstalled) {
  link_time_ = 300ms;
  add_load(1.25);
  settle();
  EXPECT_THAT(installed(), IsEmpty());
}

TEST_F(SharedServer, CutsThatTurnOutSlowCostAlmostNothing) {
  contract_.deadline = kDeadline;
  add_load(1.25);
  settle();
  for (double* const factor : {&gateway_factor_, &link_factor_}) {
    *factor = factor == &link_factor_ ? 200 : 5;
    EXPECT_GT(settle().share(), 0.97 * 0.8);
    *factor = 1;
    run_for(60s);
    EXPECT_GT(settle().share(), 0.97);
  }
}

TEST_F(SharedServer, GatewaysThatTimeOutLeaveAServerThatCopesItsResults) {
  contract_.deadline = kDeadline;
  times_out_ = true;
  add_load(0.96);
  settle();
  gateway_factor_ = 6;
  EXPECT_GT(run_for(60s).share(), 0.95);
}

TEST_F(SharedServer, LateCallersTakeOverAsMuchAsTheOthers) {
  add_callers(12, 440ms);
  settle();
  add_callers(3, 440ms);
  settle();
  EXPECT_GT(settle().share(), 0.97);
  EXPECT_NEAR(callers_.back().depth / callers_.back().results, callers_.front().depth / callers_.front().results, 12);
}

TEST_F(SharedServer, AGuaranteedTaskLeavesItsCutOnlyWhileThatWouldBeLate) {
  contract_ = {.guaranteed_hz = 2.1, .deadline = kDeadline};
  add_load(0.97);
  settle();
  EXPECT_THAT(installed(), IsEmpty());
  server_factor_ = 1.7;
  EXPECT_GT(settle().share(), 0.95);
  server_factor_ = 1;
  EXPECT_THAT(settle().by_cut, ElementsAre(testing::Key(0)));
}

TEST_F(SharedServer, AnImportantTaskKeepsTimeForAnotherRun) {
  contract_.deadline = kDeadline;
  contract_.priority = 1;
  server_factor_ = 3;
  add_load(0.8);
  // Without a priority, nearly all take the cut after 55 blocks.
  EXPECT_GT(settle().by_cut[25], 1100);
}

TEST_F(SharedServer, ASlowServerGetsNoShallowerCutAsAPrecaution) {
  contract_ = {.guaranteed_hz = 1, .deadline = kDeadline};
  planned_ = 55;
  add_callers(1, 1s);
  gateway_factor_ = 1.5;
  EXPECT_THAT(settle().by_cut, testing::Contains(testing::Key(25)));
  server_factor_ = 1.5;
  EXPECT_THAT(settle().by_cut, ElementsAre(testing::Key(55)));
}

TEST_F(SharedServer, ASlowGatewayTakesAShallowerCutAndReturns) {
  contract_ = {.guaranteed_hz = 1, .deadline = kDeadline};
  planned_ = 55;
  add_callers(1, 1s);
  settle();
  gateway_factor_ = 2;
  EXPECT_GE(run_for(30s).on_time, 26);
  gateway_factor_ = 1;
  EXPECT_THAT(settle().by_cut, ElementsAre(testing::Key(55)));
}

// One request a second, whose whole model has waited 600 ms on a server that has just become four times slower.
class FillingServer : public testing::Test {
 protected:
  FillingServer() {
    ladder_.set_terms({.planned = {.latency = 150ms, .server_time = 150ms},
                       .others = {{.blocks = 4, .latency = 700ms, .gateway_time = 610ms, .server_time = 90ms}},
                       .installs_ahead = true},
                      {});
    for (int i = 0; i < 6; ++i) ladder_.observe(now_, next(), {1200ms, CutTimes{0ms, 0ms, 590ms, 600ms, 0.94}});
    for (int i = 0; i < 3; ++i) ladder_.observe(now_, next(), {.took = 1500ms, .was_shed = true});
    ladder_.set_ready(now_, 4, true);
  }
  CutLadder::Choice next() { return ladder_.choose(now_ += 1s, 1500ms); }

  CutLadder ladder_;
  Millis now_{0};
};

TEST_F(FillingServer, ATimeoutThatItsQueueExplainsIsNotTheGateways) {
  const CutLadder::Choice deep = next();
  ASSERT_FALSE(deep.is_planned);
  ladder_.observe(now_, deep, {.took = 1500ms});
  EXPECT_FALSE(next().is_planned);
}

TEST_F(FillingServer, AResultClearsTheGatewayOfEarlierLosses) {
  const std::array deep{next(), next(), next(), next(), next()};
  for (const CutLadder::Choice& lost : std::span(deep).first(4)) ladder_.observe(now_, lost, {.took = 1500ms});
  ladder_.observe(now_, deep.back(), {1200ms, CutTimes{0ms, 610ms, 230ms, 360ms, 1}});
  EXPECT_FALSE(next().is_planned);
}

}  // namespace
}  // namespace tideline::dispatch
