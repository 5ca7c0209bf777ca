#include "control/trial/trial_director.h"

#include "control/coordinator/parts_fixture.h"

namespace tideline::fleet {
namespace {

using namespace std::chrono_literals;

class TrialDirectorTest : public PartsTest {
 protected:
  // The policy is one that `fleet up` refuses.
  void open_trial() {
    CoordinatorSetup setup = setup_for(camera("door"));
    setup.plan.policy = kAllEdge;
    ASSERT_FALSE(Supervisor().check_setup(setup));
    const FleetPlan plan = plan_fleet(setup.fleet, setup.profiles, setup.plan).value();
    trial_ = TrialDirector::install({.plan = plan, .settings = {.duration = 10s, .overdrive = {{"door", 3}}}}, setup);
    ASSERT_TRUE(trial_->check_setup(setup));
    open(std::move(setup));
  }

  std::shared_ptr<TrialDirector> trial_;
};

TEST_F(TrialDirectorTest, ItKeepsItsPlanForItsDurationAndReportsTheFigures) {
  open_trial();
  run(2s);
  ASSERT_TRUE(trial_->progress().start);
  EXPECT_EQ(task("door").task.rate_hz, 3);
  EXPECT_EQ(task("door").assigned.rate_share, 1);
  task("door").io.tally->answered(10ms, 2s);
  run(8s);
  EXPECT_THAT(host("door")->route, testing::ElementsAre("gw1")) << "a review would have chosen the server";
  EXPECT_FALSE(trial_->progress().result);
  run(2s);
  EXPECT_EQ(trial_->progress().result.value().on_time, 1U);
  EXPECT_TRUE(host("door")->route.empty());
}

TEST_F(TrialDirectorTest, ATaskThatCannotBeDeployedFailsTheTrial) {
  host("door")->refusal = Error{ErrorCode::kUnsupported, "no such operator"};
  open_trial();
  Status outcome;
  for (int rounds = 0; rounds < 10 && outcome; ++rounds) outcome = round();
  ASSERT_FALSE(outcome);
  EXPECT_EQ(outcome.error().code, ErrorCode::kUnsupported);
  EXPECT_THAT(outcome.error().message, testing::EndsWith("task 'door': no such operator"));
}

}  // namespace
}  // namespace tideline::fleet
