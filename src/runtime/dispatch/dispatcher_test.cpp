// Goal: single decisions of the dispatcher, on a virtual clock.
#include "runtime/dispatch/dispatcher.h"

#include <gmock/gmock.h>

namespace tideline::dispatch {
namespace {

using testing::IsEmpty;
using testing::SizeIs;
using Kind = Action::Kind;

class Decisions : public testing::Test {
 protected:
  static constexpr RouteId kRemote = 1, kLocal = 2;
  void SetUp() override { offer(); }
  void offer() { dispatcher_.offer(task_, contract_, routes_); }
  FrameId submit(double now, Submission submission = {}) {
    submission.arrived = Millis(now);
    return dispatcher_.submit(Millis(now), task_, submission);
  }
  std::vector<Action> step(double now) { return dispatcher_.step(Millis(now)); }
  Action only_action(double now) {
    const std::vector<Action> actions = step(now);
    EXPECT_THAT(actions, SizeIs(1));
    return actions.empty() ? Action() : actions.front();
  }

  Dispatcher dispatcher_;
  const TaskId task_ = dispatcher_.add_task();
  Contract contract_{.guaranteed_hz = 5, .deadline = Millis(1000), .may_drop = true};
  std::vector<RouteOffer> routes_{
      {kRemote, {.latency = Millis(100), .link = "up", .link_time = Millis(50)}},
      {kLocal, {.latency = Millis(200), .engine = "gateway", .engine_time = Millis(200), .share = 0}}};
};

TEST_F(Decisions, AnOverdueFrameIsRepeatedOnAnIdleEngineAndItsFirstAttemptGoesOn) {
  const FrameId frame = submit(0);
  EXPECT_EQ(only_action(0).route, kRemote);
  const Millis overdue = dispatcher_.next_check(Millis(0), task_, frame);
  EXPECT_EQ(overdue, Millis(150));
  EXPECT_THAT(step(149), IsEmpty());
  const Action hedge = only_action(150);
  EXPECT_TRUE(hedge.route == kLocal && hedge.is_hedge && hedge.is_standby);
  dispatcher_.end(Millis(350), hedge.attempt, {});
  EXPECT_THAT(step(350), IsEmpty());
}

TEST_F(Decisions, FramesThatTimeOutOnALinkRestartOnTheGatewayInTheirOrder) {
  contract_ = {.guaranteed_hz = 5, .may_duplicate = false};
  offer();
  const FrameId older = submit(0, {.forced_at = Millis(0)}), newer = submit(0, {.forced_at = Millis(0)});
  const std::vector<Action> sent = step(0);
  ASSERT_THAT(sent, SizeIs(2));
  for (const Action& action : {sent[1], sent[0]}) dispatcher_.end(Millis(5000), action.attempt, {Ending::Kind::kTimeout});
  const Action first = only_action(5000);
  EXPECT_EQ(std::pair(first.frame, first.route), std::pair(older, kLocal));
  EXPECT_THAT(step(5100), IsEmpty());
  dispatcher_.end(Millis(5200), first.attempt, {});
  const Action second = only_action(5200);
  EXPECT_EQ(std::pair(second.frame, second.route), std::pair(newer, kLocal));
}

TEST(EngineLaneRoom, ASecondImportantFrameQueuesOnTheNodeOnlyBesideALesserOne) {
  const EngineLane::Work important{.time = Millis(500), .latency = Millis(500), .priority = 1};
  EngineLane lane;
  lane.begin(Millis(0), 1, important);
  EXPECT_FALSE(lane.has_room(Millis(1), important));
  lane.begin(Millis(1), 2, {.time = Millis(500), .latency = Millis(500)});
  EXPECT_TRUE(lane.has_room(Millis(2), important));
  lane.begin(Millis(2), 3, important);
  EXPECT_FALSE(lane.has_room(Millis(3), important));
}

// A split's first part and a whole model have reached the gateway, and are due at 300 ms.
class BehindTwoRuns : public Decisions {
 protected:
  void SetUp() override {
    const Contract relaxed{.guaranteed_hz = 1, .deadline = Millis(300)};
    ASSERT_TRUE(starts(0, relaxed, {.latency = Millis(125), .engine = "gateway", .engine_time = Millis(25), .link = "up"}));
    ASSERT_TRUE(starts(1, relaxed, local(55)));
  }
  static RouteTerms local(double ms) { return {.latency = Millis(ms), .engine = "gateway", .engine_time = Millis(ms)}; }
  bool starts(double now, const Contract& contract, const RouteTerms& terms) {
    const TaskId task = dispatcher_.add_task();
    dispatcher_.offer(task, contract, {{kLocal, terms}});
    dispatcher_.submit(Millis(now), task, {.arrived = Millis(now)});
    return std::ranges::count(step(now), task, &Action::task) == 1;
  }
};

TEST_F(BehindTwoRuns, AGuaranteedFrameThatIsDueEarlierReachesTheNode) {
  EXPECT_TRUE(starts(2, {.guaranteed_hz = 4, .deadline = Millis(80)}, local(1)));
}

TEST_F(BehindTwoRuns, AFrameWaitsIfItIsDueLaterOrHasALesserClaim) {
  EXPECT_FALSE(starts(2, {.guaranteed_hz = 4, .deadline = Millis(300)}, local(1)));
  EXPECT_FALSE(starts(2, {.priority = -1, .guaranteed_hz = 4, .deadline = Millis(80)}, local(1)));
  EXPECT_FALSE(starts(2, {.deadline = Millis(80)}, local(1)));
}

class AfterALateResult : public Decisions {
 protected:
  void SetUp() override {
    offer();
    submit(0);
    dispatcher_.end(Millis(1100), only_action(0).attempt, {});
  }
};

TEST_F(AfterALateResult, EveryFrameRunsOnTheGatewayAtOnceAndPreemptsLesserStandbys) {
  const TaskId lesser = dispatcher_.add_task();
  dispatcher_.offer(lesser, {.priority = -1},
                    {{kLocal, {.latency = Millis(900), .engine = "gateway", .engine_time = Millis(900), .share = 0}}});
  dispatcher_.submit(Millis(1990), lesser, {});
  only_action(1990);
  submit(2000);
  const std::vector<Action> actions = step(2000);
  ASSERT_THAT(actions, SizeIs(2));
  EXPECT_TRUE(actions[0].route == kRemote && actions[1].route == kLocal);
}

TEST_F(AfterALateResult, ALesserReservationWaitsForTheLocalRun) {
  const TaskId lesser = dispatcher_.add_task();
  dispatcher_.offer(lesser, {.priority = -1, .guaranteed_hz = 1},
                    {{kLocal, {.latency = Millis(900), .engine = "gateway", .engine_time = Millis(900)}}});
  submit(2000);
  const std::vector<Action> actions = step(2000);
  dispatcher_.submit(Millis(2010), lesser, {});
  submit(2010);
  EXPECT_THAT(step(2010), testing::Each(testing::Field(&Action::task, task_)));
  dispatcher_.end(Millis(2200), actions.back().attempt, {});
  const Action second = only_action(2200);
  EXPECT_EQ(second.task, task_);
  dispatcher_.end(Millis(2400), second.attempt, {});
  EXPECT_EQ(only_action(2400).task, lesser);
}

TEST_F(AfterALateResult, ATaskBeyondItsGatewaySendsNoCopies) {
  contract_.guaranteed_hz = 6;
  offer();
  submit(2000);
  EXPECT_EQ(only_action(2000).route, kRemote);
}

TEST_F(AfterALateResult, AGatewayThatIsSlowerThanPlannedIsNotReliedOn) {
  submit(2000);
  const std::vector<Action> actions = step(2000);
  ASSERT_THAT(actions, SizeIs(2));
  dispatcher_.end(Millis(2300), actions[1].attempt, {.engine_time = Millis(300)});
  dispatcher_.end(Millis(2310), actions[0].attempt, {});
  submit(3000);
  EXPECT_EQ(only_action(3000).route, kRemote);
}

TEST_F(AfterALateResult, TheCopiesEndAMinuteLater) {
  submit(61'200);
  EXPECT_EQ(only_action(61'200).route, kRemote);
}

TEST_F(Decisions, OnlyAWaitForTheLinkLowersVideoAndOnlyFromSavings) {
  contract_.may_drop = false;
  contract_.video["video"] = {.lower = {{36, 1}}, .income = 1};
  const RouteTerms slow_link{.latency = Millis(300), .link_time = Millis(600), .option = "video"};
  RouteTerms slow_engine = slow_link;
  slow_engine.link_time = Millis(1);
  slow_engine.engine = "gateway";
  slow_engine.engine_time = Millis(300);
  double now = 0;
  // Of the second of two frames that arrive together.
  const auto quantiser_after_a_wait = [&](const RouteTerms& terms) {
    routes_ = {{routes_.front().id + 1, terms}};
    // A link of which nothing is known yet.
    routes_.front().terms.link = std::to_string(routes_.front().id);
    offer();
    submit(now);
    submit(now);
    const Action first = only_action(now);
    EXPECT_EQ(first.quantiser, 0);
    dispatcher_.end(Millis(now += 300), first.attempt, {});
    const Action second = only_action(now);
    dispatcher_.end(Millis(now += 300), second.attempt, {});
    return second.quantiser;
  };
  EXPECT_EQ(quantiser_after_a_wait(slow_link), 36);
  EXPECT_EQ(quantiser_after_a_wait(slow_engine), 0);
  // New levels empty the account.
  contract_.video["video"].lower.front().extra_loss = 2;
  EXPECT_EQ(quantiser_after_a_wait(slow_link), 0);
  EXPECT_EQ(quantiser_after_a_wait(slow_link), 36);
}

TEST_F(Decisions, ALinkStaysCongestedForFiveSecondsAlsoForANewRoute) {
  contract_.may_drop = false;
  contract_.video["video"] = {.lower = {{36, 1}}, .income = 1};
  routes_ = {{kRemote, {.latency = Millis(300), .link = "up", .link_time = Millis(600), .option = "video"}}};
  offer();
  const auto is_congested = [&](double now) {
    const Action action = only_action(now);
    dispatcher_.end(Millis(now + 300), action.attempt, {});
    return action.is_congested;
  };
  submit(0);
  submit(0);
  EXPECT_FALSE(is_congested(0));
  EXPECT_TRUE(is_congested(300));
  routes_.front().id += 10;
  offer();
  submit(4000);
  EXPECT_TRUE(is_congested(4000));
  submit(5500);
  EXPECT_FALSE(is_congested(5500));
}

TEST(LossAccount, OneExactResultPaysInForEachResultOfVideo) {
  const VideoLevels levels{.lower = {{34, 1}}, .income = 1};
  LossAccount account;
  for (int i = 0; i < 2; ++i) account.earn(levels);
  for (int i = 0; i < 100; ++i) account.earn_exact();
  for (const int quantiser : {34, 34, 34, 0}) EXPECT_EQ(account.spend(levels, 1), quantiser);
}

TEST(LossAccount, SavingsAreBounded) {
  const VideoLevels levels{.lower = {{34, 30}, {38, 160}}, .income = 1};
  LossAccount account;
  for (int i = 0; i < 1000; ++i) account.earn(levels);
  EXPECT_EQ(account.spend(levels, 0), 0);
  for (const int quantiser : {38, 34, 0}) EXPECT_EQ(account.spend(levels, 5), quantiser);
}

// A camera of 5 frames a second on an engine that takes 1.5 s for one.
class SlowGateway : public Decisions {
 protected:
  void run(double guaranteed_hz, double share, bool is_replaceable) {
    contract_ = {.guaranteed_hz = guaranteed_hz,
                 .deadline = Millis(7000),
                 .may_drop = true,
                 .period = Millis(guaranteed_hz < 5 ? 200 : 0)};
    routes_ = {{kLocal + 1, {.latency = Millis(1500), .engine = "gateway", .engine_time = Millis(1500), .share = share}}};
    offer();
    std::map<FrameId, int> arrivals;
    std::map<int, AttemptId> ends;
    for (int now = 0; now < 60'000; now += 100) {
      if (ends.contains(now)) dispatcher_.end(Millis(now), ends[now], {});
      if (now % 200 == 0) arrivals[submit(now, {.is_replaceable = is_replaceable})] = now;
      for (const Action& action : step(now)) {
        shortfalls_ += action.kind == Kind::kDrop && action.is_guaranteed ? 1 : 0;
        if (action.kind != Kind::kStart) continue;
        ends[now + 1500] = action.attempt;
        longest_wait_ = std::max(longest_wait_, now - arrivals[action.frame]);
      }
    }
    EXPECT_THAT(ends, SizeIs(40));
  }
  int longest_wait_ = 0, shortfalls_ = 0;
};

TEST_F(SlowGateway, RunsTheNewestFrameAndKeepsALoweredGuarantee) {
  run(0.6, 1, true);
  EXPECT_LT(longest_wait_, 200);
  EXPECT_EQ(shortfalls_, 0);
}

TEST(SlowGatewayTurns, CamerasOfAnyRateRotateAndPreemptNoRun) {
  for (const double guaranteed_hz : {0.05, 0.125, 0.2}) {
    Dispatcher dispatcher;
    const std::vector cameras{dispatcher.add_task(), dispatcher.add_task(), dispatcher.add_task()};
    for (const TaskId camera : cameras)
      dispatcher.offer(camera,
                       {.guaranteed_hz = guaranteed_hz / static_cast<double>(camera),
                        .deadline = Millis(5000),
                        .may_drop = true,
                        .period = Millis(500)},
                       {{1, {.latency = Millis(1600), .engine = "gateway", .engine_time = Millis(1600)}}});
    std::map<int, AttemptId> ends;
    std::vector<TaskId> turns;
    for (int now = 0; now < 96'000; now += 100) {
      if (ends.contains(now)) dispatcher.end(Millis(now), ends[now], {});
      if (const auto phase = static_cast<std::size_t>(now / 100 % 5); phase < cameras.size())
        dispatcher.submit(Millis(now), cameras[phase], {.arrived = Millis(now), .is_replaceable = true});
      for (const Action& action : dispatcher.step(Millis(now))) {
        if (action.kind != Kind::kStart) continue;
        ASSERT_EQ(now % 1600, 0) << guaranteed_hz;
        ends[now + 1600] = action.attempt;
        turns.push_back(action.task);
      }
    }
    ASSERT_THAT(turns, SizeIs(60));
    for (const TaskId camera : cameras) EXPECT_EQ(std::ranges::count(turns, camera), 20) << guaranteed_hz;
    EXPECT_TRUE(std::equal(turns.begin() + 3, turns.end(), turns.begin())) << guaranteed_hz;
  }
}

TEST_F(SlowGateway, ReportsAGuaranteeThatItCannotKeep) {
  run(1, 1, true);
  EXPECT_GT(shortfalls_, 0);
}

TEST_F(SlowGateway, RunsTheNewestFrameAsAStandby) {
  run(5, 0, true);
  EXPECT_LT(longest_wait_, 200);
}

TEST_F(SlowGateway, KeepsWindowsWhileTheyCanBeOnTime) {
  run(0.6, 1, false);
  EXPECT_GT(longest_wait_, 4000);
}

TEST_F(Decisions, TheLoserOnAnEngineIsCancelled) {
  submit(0);
  const Action first = only_action(0), hedge = only_action(150);
  dispatcher_.end(Millis(200), first.attempt, {});
  const Action cancel = only_action(200);
  EXPECT_EQ(std::pair(cancel.kind, cancel.attempt), std::pair(Kind::kCancel, hedge.attempt));
}

TEST_F(Decisions, ALessAccurateStandbyWaitsForItsLastChance) {
  routes_[1].terms.is_last_resort = true;
  offer();
  submit(0);
  only_action(0);
  EXPECT_THAT(step(649), IsEmpty());
  EXPECT_EQ(only_action(650).route, kLocal);
}

TEST_F(Decisions, ABacklogThatMayNotBeDroppedGoesAfterTheFreshFramesOfOtherTasks) {
  routes_ = {{kLocal, {.latency = Millis(200), .engine = "gateway", .engine_time = Millis(200)}}};
  offer();
  const TaskId recording = dispatcher_.add_task();
  dispatcher_.offer(recording, {.guaranteed_hz = 5, .deadline = Millis(1000)}, routes_);
  submit(9990);
  dispatcher_.submit(Millis(10'000), recording, {.arrived = Millis(0)});
  EXPECT_EQ(only_action(10'000).task, task_);
}

// A camera whose runs of 300 ms are all beyond its guarantee, beside a task with a guarantee and runs of 60 ms.
class SharedEngine : public Decisions {
 protected:
  static std::vector<RouteOffer> local(double ms) {
    return {{kLocal, {.latency = Millis(ms), .engine = "gateway", .engine_time = Millis(ms)}}};
  }
  void SetUp() override {
    contract_.guaranteed_hz = 0;
    routes_ = local(300);
    offer();
    // It waits for 154 ms at most.
    dispatcher_.offer(sensor_, {.guaranteed_hz = 100, .deadline = Millis(500)}, local(60));
  }
  void read_sensor(double now) { dispatcher_.submit(Millis(now), sensor_, {.arrived = Millis(now)}); }
  void finish(double now, const Action& run) { dispatcher_.end(Millis(now), run.attempt, {}); }

  const TaskId sensor_ = dispatcher_.add_task();
};

TEST_F(SharedEngine, AGuaranteedFrameWaitsForASpareRunThatEndsSoonUnlessThatIsOverdue) {
  submit(0);
  only_action(0);
  read_sensor(200);
  EXPECT_THAT(step(200), IsEmpty());
  EXPECT_EQ(only_action(460).task, sensor_);
}

TEST_F(SharedEngine, APreemptedRunIsGivenUpAtItsDeadlineForANewerFrame) {
  const FrameId preempted = submit(0);
  only_action(0);
  read_sensor(50);
  finish(110, only_action(50));
  submit(900);
  EXPECT_THAT(step(900), IsEmpty());
  const std::vector<Action> actions = step(1000);
  ASSERT_THAT(actions, SizeIs(2));
  EXPECT_EQ(std::pair(actions[0].kind, actions[0].frame), std::pair(Kind::kDrop, preempted));
  EXPECT_EQ(actions[1].kind, Kind::kCancel);
}

TEST_F(SharedEngine, InAShortfallTheTaskThatHasUsedTheLeastTimeGoesFirst) {
  contract_.guaranteed_hz = 5;
  offer();
  for (const double now : {0, 100, 200}) {
    read_sensor(now);
    finish(now + 60, only_action(now));
  }
  // Two frames of the camera, of which one is late.
  submit(300);
  finish(600, only_action(300));
  submit(600);
  finish(1700, only_action(600));
  submit(1700);
  read_sensor(1700);
  EXPECT_EQ(step(1700).at(0).task, sensor_);
}

TEST_F(SharedEngine, ARunThatHasWaitedOnTheNodeDoesNotLengthenItsQueue) {
  contract_.guaranteed_hz = 5;
  offer();
  submit(0);
  dispatcher_.end(Millis(600), only_action(0).attempt, {.engine_time = Millis(300)});
  submit(600);
  submit(600);
  EXPECT_THAT(step(600), SizeIs(1));
}

TEST_F(Decisions, ALateFrameIsDroppedOnlyWhenItHoldsUpAnotherResult) {
  contract_.may_duplicate = false;
  offer();
  const FrameId stuck = submit(0);
  only_action(0);
  EXPECT_THAT(step(1500), IsEmpty());
  submit(1500);
  const Action next = only_action(1500);
  EXPECT_EQ(next.route, kLocal);
  dispatcher_.end(Millis(1700), next.attempt, {});
  const Action drop = only_action(1700);
  EXPECT_TRUE(drop.kind == Kind::kDrop && drop.frame == stuck && drop.is_guaranteed);
}

TEST_F(Decisions, VideoStartsAtOnceAndStaysOnItsRoute) {
  for (int n = 0; n < 30; ++n) {
    submit(100.0 * n, {.is_ordered = true});
    EXPECT_EQ(only_action(100.0 * n).route, kRemote);
  }
}

TEST_F(Decisions, AFrameThatCountsStopsWaitingForRoom) {
  contract_.may_drop = false;
  routes_.pop_back();
  offer();
  submit(0);
  only_action(0);
  submit(2000, {.forced_at = Millis(5000)});
  EXPECT_THAT(step(4999), IsEmpty());
  EXPECT_EQ(only_action(5000).route, kRemote);
}

TEST_F(Decisions, AGuaranteedFramePreemptsOnlyASpareRunThatItCannotWaitFor) {
  for (const double run_ms : {100, 900}) {
    Dispatcher dispatcher;
    const TaskId spare = dispatcher.add_task(), guaranteed = dispatcher.add_task();
    const auto local = [](double ms) {
      return std::vector<RouteOffer>{{kLocal, {.latency = Millis(ms), .engine = "gateway", .engine_time = Millis(ms)}}};
    };
    dispatcher.offer(spare, {}, local(run_ms));
    dispatcher.offer(guaranteed, contract_, local(200));
    dispatcher.submit(Millis(0), spare, {});
    EXPECT_THAT(dispatcher.step(Millis(0)), SizeIs(1));
    dispatcher.submit(Millis(10), guaranteed, {.arrived = Millis(10)});
    EXPECT_THAT(dispatcher.step(Millis(10)), SizeIs(run_ms == 100 ? 0 : 1));
  }
}

// Two slow cameras with a deep cut. Their gateway has no idle time that is long enough for the whole model.
class SparseTasks : public Decisions {
 protected:
  void SetUp() override {
    contract_ = {.guaranteed_hz = 0.15, .deadline = Millis(9000), .may_drop = true};
    routes_ = {
        {kRemote,
         {.latency = Millis(2900), .engine = "gateway", .engine_time = Millis(1800), .link = "up", .link_time = Millis(1000)}},
        {kLocal, {.latency = Millis(4300), .engine = "gateway", .engine_time = Millis(4300), .share = 0}}};
    offer();
    dispatcher_.offer(neighbour_, {.guaranteed_hz = 0.15, .deadline = Millis(9000)}, {routes_.front()});
    dispatcher_.submit(Millis(0), neighbour_, {});
    only_action(0);
  }
  const TaskId neighbour_ = dispatcher_.add_task();
};

TEST_F(SparseTasks, KeepToThePlanWhileTheServersQueueIsWithinTheirDeadline) {
  submit(7000);
  EXPECT_EQ(only_action(7000).route, kRemote);
}

TEST_F(SparseTasks, AreNotRepeatedOnTheSameServerAfterAChangeOfCut) {
  submit(3000);
  only_action(3000);
  routes_.front().id = kLocal + 1;
  offer();
  EXPECT_THAT(step(8000), IsEmpty());
}

TEST_F(SparseTasks, TakeTheStandbyOnlyWhenTheLinkKeepsMissingDeadlines) {
  // More than the gateway could carry alone.
  contract_.guaranteed_hz = 0.3;
  offer();
  for (const double now : {10'000, 20'000, 30'000}) {
    const FrameId frame = submit(now);
    const Action first = only_action(now);
    EXPECT_EQ(first.route, kRemote);
    dispatcher_.end(Millis(now + 9500), first.attempt, {Ending::Kind::kTimeout});
    dispatcher_.withdraw(task_, frame);
  }
  submit(40'000);
  EXPECT_EQ(only_action(40'000).route, kLocal);
}

TEST(EngineLaneTest, ABacklogOfALowerPriorityKeepsNoGuaranteedFrameFromTheNode) {
  EngineLane lane;
  const EngineLane::Work file{.time = Millis(500), .latency = Millis(500)};
  for (AttemptId attempt = 1; attempt <= 4; ++attempt) lane.begin(Millis(0), attempt, file);
  EngineLane::Work camera = file;
  EXPECT_FALSE(lane.has_room(Millis(1), camera));
  camera.priority = 1;
  EXPECT_TRUE(lane.has_room(Millis(1), camera));
  camera.is_spare = true;
  EXPECT_FALSE(lane.has_room(Millis(1), camera));
}

TEST(EngineLaneTest, AGuaranteedRunPreemptsOnlyTheLastOfSeveralSpareRuns) {
  EngineLane lane;
  lane.set_workers(2);
  for (const AttemptId spare : {1, 2}) lane.begin(Millis(0), spare, {.time = Millis(100), .is_spare = true});
  lane.begin(Millis(10), 3, {.time = Millis(100)});
  EXPECT_FALSE(lane.was_preempted(1));
  EXPECT_TRUE(lane.was_preempted(2));
}

TEST_F(Decisions, AWithdrawnHedgeStartsAgainOnItsRoute) {
  submit(0);
  only_action(0);
  dispatcher_.end(Millis(200), only_action(150).attempt, {Ending::Kind::kWithdrawn});
  EXPECT_EQ(only_action(200).route, kLocal);
}

TEST_F(Decisions, AStarvedStandbyAttemptLeavesItsLinkToPlannedRoutes) {
  const TaskId other = dispatcher_.add_task();
  dispatcher_.offer(other, {}, {{kRemote, {.latency = Millis(100), .link = "up", .link_time = Millis(50), .share = 0}}});
  dispatcher_.submit(Millis(0), other, {});
  only_action(0);
  submit(3000);
  EXPECT_EQ(only_action(3000).route, kRemote);
}

TEST_F(Decisions, AnEngineThatWasSlowIsTriedAgain) {
  contract_.may_duplicate = false;
  routes_[1].terms.latency = Millis(1500);
  offer();
  submit(0);
  only_action(0);
  // The link is silent, and predicted to be quicker still.
  submit(500);
  const Action probe = only_action(500);
  EXPECT_EQ(probe.route, kLocal);
}

TEST_F(Decisions, ALoweredCameraWhoseFramesAllComeTooLateGetsResults) {
  contract_.period = Millis(40);
  offer();
  dispatcher_.submit(Millis(950), task_, {.arrived = Millis(0)});
  EXPECT_EQ(only_action(950).kind, Kind::kStart);
}

TEST_F(Decisions, RemovingARouteCancelsOnlyItsAttemptsWithoutAFrame) {
  submit(0);
  const Action orphan = only_action(0);
  dispatcher_.end(Millis(300), only_action(150).attempt, {});
  submit(300);
  EXPECT_EQ(only_action(300).route, kRemote);
  routes_.erase(routes_.begin());
  offer();
  const Action cancel = only_action(301);
  EXPECT_EQ(std::pair(cancel.kind, cancel.attempt), std::pair(Kind::kCancel, orphan.attempt));
}

}  // namespace
}  // namespace tideline::dispatch
