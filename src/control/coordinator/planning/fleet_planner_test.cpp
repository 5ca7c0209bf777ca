// FleetPlanner, with its places, its review and its log.
#include "control/coordinator/parts_fixture.h"

namespace tideline::fleet {
namespace {

using namespace std::chrono_literals;
using PlannerTest = PartsTest;

TEST_F(PlannerTest, EachPlanIsLoggedWithItsBasisAndItsTasks) {
  start(camera("door"));
  EXPECT_THAT(log_, has_line("plan: 1 of 1 tasks admitted by policy price; basis: all nodes and links are as in the files"));
  EXPECT_THAT(log_, has_line("plan: task 'door' (1/s, deadline 2000 ms, priority 0) runs on cloud"));
  dead_ = {kServer};
  run(1s);
  EXPECT_THAT(log_, has_line("plan: planning again, because node 'cloud' is down"));
  EXPECT_THAT(log_, has_line("basis: node 'cloud' is down"));
  ASSERT_EQ(parts_->planner.switches().count(), 1U);
  EXPECT_EQ(parts_->planner.switches().latest()[0].moves.at(0).to, "on gw1");
}

TEST_F(PlannerTest, AnOutageLowersTheRateAndKeepsTheHome) {
  start(camera("door", 4));
  const std::optional<TaskPlacement> home = task("door").assigned.home;
  dead_ = {kServer};
  run(1s);
  EXPECT_LT(task("door").assigned.rate_share, 0.5);
  EXPECT_THAT(task("door").assigned.rate_note, testing::HasSubstr("cloud"));
  EXPECT_EQ(task("door").assigned.home, home);
  dead_ = {};
  run(30s);
  EXPECT_EQ(task("door").assigned.rate_share, 1);
  EXPECT_EQ(task("door").assigned.plan.routes, home);
}

TEST_F(PlannerTest, AFleetOfImpossibleTasksHasNoFirstPlan) {
  open(setup_for(camera("door", 900)));
  EXPECT_FALSE(round());
  EXPECT_FALSE(parts_->planner.has_plan());
  EXPECT_EQ(host("door")->deployments, 0);
}

TEST_F(PlannerTest, AReviewKeepsAGoodPlanAndSaysSo) {
  start(camera("door"));
  run(2min);
  EXPECT_THAT(log_, has_line("review: the plan stays"));
  EXPECT_EQ(parts_->planner.switches().count(), 0U);
  EXPECT_EQ(host("door")->deployments, 1);
}

TEST_F(PlannerTest, AReviewSearchesOnceForEachInput) {
  start(camera("door"));
  PlanReview review(true);
  PlanningInput input = parts_->planner.make_input();
  const auto fresh_plan = [&] {
    return review.fresh_plan(clock_.now(), input, parts_->costs.snapshot(), parts_->planner.search_options());
  };
  EXPECT_EQ(fresh_plan(), nullptr);
  EXPECT_FALSE(review.is_due(clock_.now())) << "while it searches";
  review.run_jobs();
  EXPECT_TRUE(review.is_due(clock_.now()));
  ASSERT_NE(fresh_plan(), nullptr);
  EXPECT_EQ(fresh_plan()->plan.tasks.at(0).routes, task("door").assigned.plan.routes);
  input.history[0].full_rate_hz = 2;
  EXPECT_EQ(fresh_plan(), nullptr);
}

TEST_F(PlannerTest, TasksThatWaitForUploadsShareTheirGatewayEqually) {
  start(camera("door", 2) + camera("gate", 2));
  const auto& local = task("door").assigned.place->local;
  ASSERT_EQ(local.size(), 1U);
  EXPECT_FALSE(local[0].is_offloaded());
  // Two tasks, each with 2 requests of 600 ms a second, get 85 % of one core.
  EXPECT_NEAR(local[0].rate_share, 0.85 / (2 * 2 * 0.6), 0.02);
}

// The server needs 360 ms for the model, and 240 ms after the first block. The gateway alone is too slow.
class ArrivalTest : public PartsTest {
 protected:
  static nlohmann::json entry(const std::string& name, const std::string& source) {
    return {{"name", name},  {"model", "net"},     {"source", source},
            {"rate", "1/s"}, {"deadline", "1.2s"}, {"frames", {{"camera", name}}}};
  }
  void SetUp() override {
    CoordinatorSetup setup = setup_for("  - " + entry("door", "gw1").dump() + "\n");
    setup.fleet.cluster.nodes[kGateway].slowdown = 80;
    setup.fleet.cluster.nodes[kServer].slowdown = 30;
    for (Link& link : setup.fleet.cluster.links) link.bytes_per_s *= 100;
    open(std::move(setup));
    run(1s);
  }
  // It takes two thirds of the server.
  nlohmann::json submit_heavy_task(std::optional<std::uint32_t> moves = {}) {
    nlohmann::json keys = entry("yard", "gw2");
    keys.update({{"rate", "1.8/s"}, {"deadline", "5s"}, {"allowed_cuts", {"none"}}});
    const auto reply =
        reply_to(make_submission({.command = ControlCommand::kSubmit, .task = keys.dump(), .moves = moves, .name = {}}));
    run(1s);
    return reply.value()["tasks"][0];
  }
};

TEST_F(ArrivalTest, CutsDeepenAndRelaxOnceTheLoadStaysAway) {
  ASSERT_EQ(task("door").assigned.plan.blocks, 0U);
  EXPECT_EQ(submit_heavy_task()["moved"], nlohmann::json::array({"door"}));
  for (int round = 0; round < 5; ++round) {
    ASSERT_TRUE(reply_to(make_removal("yard")));
    run(20s);
    EXPECT_GT(task("door").assigned.plan.blocks, 0U);
    EXPECT_EQ(submit_heavy_task()["admitted"], true);
  }
  ASSERT_TRUE(reply_to(make_removal("yard")));
  run(40s);
  EXPECT_EQ(task("door").assigned.plan.blocks, 0U);
  EXPECT_EQ(task("door").state(), TaskState::kRunning);
}

TEST_F(ArrivalTest, AGivenNumberOfMovesIsALimit) {
  EXPECT_EQ(submit_heavy_task(0)["admitted"], false);
  EXPECT_EQ(task("door").assigned.plan.blocks, 0U);
}

}  // namespace
}  // namespace tideline::fleet
