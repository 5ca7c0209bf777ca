#include "control/coordinator/tasks/task_lifecycle.h"

#include <random>

#include <gtest/gtest.h>

#include "core/base/error_reason.h"

namespace tideline::fleet::lifecycle {
namespace {

using namespace std::chrono_literals;

Error busy() { return {ErrorCode::kOverloaded, "no shares"}; }
Error gone() { return {ErrorCode::kDisconnected, "no connection"}; }

class LifecycleTest : public testing::Test {
 protected:
  Action on(const Event& event) {
    Transition transition = step(state_, event, now_);
    state_ = std::move(transition.next);
    return transition.action;
  }
  void start() {
    on(Assigned{});
    ASSERT_EQ(on(Checked{}), Action::kDeploy);
  }
  void start_switch() {
    start();
    on(Deployed{});
    start();
    ASSERT_EQ(state_.phase, Phase::kSwitching);
  }
  // Repeats a failure whenever its retry is due. Returns how long that goes on, up to a minute.
  Nanos time_until_stop(const DeployFailed& failure) {
    const SteadyTime began = now_;
    while (on(failure) != Action::kStop && now_ - began < 1min) {
      now_ = state_.retry_at;
      EXPECT_EQ(on(Checked{}), Action::kDeploy);
    }
    return now_ - began;
  }

  State state_;
  SteadyTime now_ = SteadyTime() + 1h;
};

TEST_F(LifecycleTest, ATaskStartsAndThenNeedsNothing) {
  on(Assigned{});
  EXPECT_EQ(state_.phase, Phase::kWaiting);
  EXPECT_EQ(state_.cause.message, "starting");
  EXPECT_EQ(on(Checked{.can_deploy = false}), Action::kNone);
  EXPECT_EQ(on(Checked{}), Action::kDeploy);
  EXPECT_EQ(on(Checked{}), Action::kNone) << "one deployment at a time";
  on(Deployed{});
  EXPECT_EQ(on(Checked{.is_current = true}), Action::kNone);
  EXPECT_EQ(state_.phase, Phase::kRunning);
  EXPECT_EQ(state_.cause.message, "");
}

TEST_F(LifecycleTest, AFailureKeepsItsCauseUntilARetrySucceedsAndARefusalDoesNot) {
  start();
  EXPECT_EQ(on(DeployFailed{gone()}), Action::kStop);
  on(Assigned{});
  EXPECT_EQ(state_.cause.message, "no connection");
  on(Unassigned{.is_refused = true, .cause = busy()});
  EXPECT_EQ(state_.phase, Phase::kRefused);
  on(Assigned{});
  EXPECT_EQ(state_.cause.message, "starting");
}

TEST_F(LifecycleTest, MissingSharesAreAwaitedForALimitedTime) {
  start();
  EXPECT_EQ(time_until_stop({busy()}), kRetryTime);
  EXPECT_EQ(state_.phase, Phase::kDown);
}

TEST_F(LifecycleTest, NoDeploymentStartsBeforeItsRetryTimeUnlessThePlanIsNew) {
  start();
  on(DeployFailed{busy()});
  EXPECT_EQ(on(Checked{}), Action::kNone);
  on(Assigned{});
  EXPECT_EQ(on(Checked{}), Action::kDeploy);
}

TEST_F(LifecycleTest, ARunnerOutlivesALostConnectionOnlyWhileItGivesResults) {
  start_switch();
  EXPECT_GE(time_until_stop({.error = gone(), .has_results = true}), 1min);
  on(Checked{});
  now_ = state_.retry_at;
  on(Checked{});
  EXPECT_EQ(on(DeployFailed{.error = gone(), .has_results = false}), Action::kStop);
}

TEST_F(LifecycleTest, AWorkingRunnerStopsOnlyForAnotherTask) {
  start_switch();
  EXPECT_GE(time_until_stop({.error = busy(), .has_results = true}), 1min);
  now_ = state_.retry_at;
  on(Checked{});
  EXPECT_EQ(on(DeployFailed{.error = busy(), .has_results = true, .blocks_others = true}), Action::kStop);
}

TEST_F(LifecycleTest, AFailureThatMayPassIsReportedAfterTheRetriesAndAnotherAtOnce) {
  start_switch();
  EXPECT_EQ(on(DeployFailed{.error = gone(), .can_avoid = true}), Action::kNone);
  now_ += kRetryTime;
  on(Checked{});
  EXPECT_EQ(on(DeployFailed{.error = gone(), .can_avoid = true}), Action::kReport);
  on(Assigned{.has_other_nodes = true});
  on(Checked{});
  EXPECT_EQ(on(DeployFailed{.error = {ErrorCode::kOverloaded, "full", ErrorReason::kStoreFull}, .can_avoid = true}),
            Action::kReport);
  EXPECT_TRUE(state_.has_runner());
}

TEST_F(LifecycleTest, PlansOnTheSameNodesDoNotExtendTheRetries) {
  start_switch();
  on(DeployFailed{busy()});
  now_ += kRetryTime;
  on(Assigned{.has_other_nodes = false});
  EXPECT_TRUE(state_.has_failed_for(kRetryTime, now_));
  on(Assigned{.has_other_nodes = true});
  EXPECT_FALSE(state_.failing_since);
}

TEST_F(LifecycleTest, ALocalRunNeverStopsTheTaskThatAwaitsItsUpload) {
  start();
  EXPECT_GE(time_until_stop({.error = {ErrorCode::kUnsupported, "too large"}, .is_local = true}), 1min);
}

TEST_F(LifecycleTest, ALostPlanIsDeployedAgainAlthoughItIsCurrent) {
  start();
  on(Deployed{});
  on(Lost{});
  EXPECT_EQ(on(Checked{.is_current = true}), Action::kDeploy);
  EXPECT_FALSE(state_.is_lost);
}

TEST_F(LifecycleTest, OnlyARunnerWaitsForItsCancelledDeployment) {
  start();
  EXPECT_EQ(on(Superseded{}), Action::kCancel);
  EXPECT_EQ(state_.phase, Phase::kWaiting);
  start_switch();
  EXPECT_EQ(on(Superseded{}), Action::kCancel);
  EXPECT_EQ(state_.phase, Phase::kSwitching);
  on(DeployFailed{.error = {ErrorCode::kCancelled, "interrupted"}, .was_cancelled = true});
  EXPECT_EQ(on(Checked{}), Action::kDeploy);
}

// The model is what a deployer holds after it has performed the actions.
TEST_F(LifecycleTest, AfterAnyEventsThePhaseMatchesTheActionsAndTheTaskCanRecover) {
  for (unsigned seed = 0; seed < 300; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    const auto coin = [&] { return random() % 2 == 0; };
    state_ = {};
    bool has_runner = false, has_attempt = false;
    for (int i = 0; i < 60; ++i) {
      const std::vector<Event> events{
          Assigned{coin()},
          Unassigned{coin(), gone()},
          Superseded{},
          Checked{coin(), coin()},
          Checked{},
          Deployed{},
          DeployFailed{coin() ? busy() : gone(), coin(), coin(), coin(), coin(), coin(), coin(), coin()},
          Lost{}};
      const Event& event = events[random() % events.size()];
      now_ += std::chrono::milliseconds(random() % 3000);
      const Action action = on(event);
      if (std::holds_alternative<Deployed>(event) && has_attempt) has_runner = true;
      if (std::holds_alternative<Deployed>(event) || std::holds_alternative<DeployFailed>(event)) has_attempt = false;
      if (action == Action::kDeploy) {
        ASSERT_FALSE(std::exchange(has_attempt, true));
      }
      if (action == Action::kCancel) has_attempt = has_runner;
      if (action == Action::kStop) has_runner = has_attempt = false;
      ASSERT_EQ(state_.has_runner(), has_runner) << to_string(event);
      ASSERT_EQ(state_.is_deploying(), has_attempt) << to_string(event);
      if (has_runner) {
        ASSERT_EQ(state_.cause.message, "");
      }
    }
    on(Assigned{});
    on(Checked{});
    on(Deployed{});
    EXPECT_EQ(state_.phase, Phase::kRunning);
  }
}

}  // namespace
}  // namespace tideline::fleet::lifecycle
