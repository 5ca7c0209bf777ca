// BudgetRevisions, and how the orders of a budget reach a node's camera.
#include "control/coordinator/wanted/budget_revisions.h"

#include <future>

#include "control/api/lossy_store.h"
#include "control/coordinator/parts_fixture.h"
#include "core/platform/wall_time.h"

namespace tideline::fleet {
namespace {

class BudgetTest : public PartsTest {
 protected:
  BudgetTest() {
    EXPECT_TRUE(write_lossy_options(lossy_));
    check_->set_options(lossy_);
  }

  const TempFolder options_ = TempFolder::make("options").value();
  const LossyOptions lossy_{.options = {{.codec = "h264:qp30", .agreement = 0.99}, {.codec = "h264:qp34", .agreement = 0.98}},
                            .host = "",
                            .notes = {},
                            .fitted_ms = wall_ms(),
                            .folder = options_.path(),
                            .following = {{.option = "h264:qp30", .frames = 2}}};
  const std::shared_ptr<LossCheck> check_ = std::make_shared<LossCheck>(CheckRules{.max_loss = 0.03}, nullptr);
};

TEST_F(BudgetTest, AWithdrawalReloadsTheRunningFleetAndAFailedReloadIsRetried) {
  CoordinatorSetup setup = setup_for(camera("door"));
  setup.withheld_tasks = {"yard"};
  const LossBudget budget{.arguments = {}, .loaded = nullptr, .max_loss = 0.03, .folder = lossy_.folder};
  setup.budgets =
      std::make_shared<const std::vector<KeptBudget>>(1, KeptBudget{.budget = budget, .name = "door", .check = check_});
  setup.load_again = [this](const CancelToken& /*cancel*/) -> Result<CoordinatorSetup> { return setup_for(camera("gate")); };
  Fleet running = setup.fleet;
  running.cluster.nodes[kServer].port = 4711;
  const auto site = std::make_shared<const Fleet>(running);
  int reloads = 0;
  std::promise<CoordinatorSetup> reloaded;
  const auto reload = [&](CoordinatorSetup next, const CancelToken& /*cancel*/) -> Status {
    if (++reloads == 1) return Error{ErrorCode::kOverloaded, "another reload came first"};
    if (reloads == 2) reloaded.set_value(std::move(next));
    return {};
  };
  NewsQueue news;
  BudgetRevisions revisions(reload, news);
  revisions.follow(setup, site);
  check_->take_report({.fit = lossy_.fitted_ms, .breaches = {{.option = "h264:qp34", .frames = 60, .overall = 0.95}}});
  ASSERT_TRUE(revisions.keeper().start());
  const CoordinatorSetup next = reloaded.get_future().get();
  revisions.keeper().stop();

  EXPECT_EQ(next.revises, site);
  EXPECT_EQ(next.file_sha256, setup.file_sha256);
  EXPECT_EQ(next.withheld_tasks, setup.withheld_tasks);
  EXPECT_EQ(next.fleet.cluster.nodes[kServer].port, 4711);
  const LossyOptions stored = read_lossy_options(lossy_.folder);
  ASSERT_EQ(stored.options.size(), 2U);
  EXPECT_TRUE(stored.options[0].is_within_budget);
  EXPECT_FALSE(stored.options[1].is_within_budget);
  EXPECT_EQ(check_->orders().fit, lossy_.fitted_ms);
  const auto lines = news.take();
  EXPECT_THAT(lines, has_line("h264:qp34 has 95.0 % agreement"));
  EXPECT_THAT(lines, has_line("retrying: another reload came first"));
}

TEST_F(BudgetTest, ANodesBreachCountsOnceAndOnlyUnderItsFit) {
  const CheckReport report{.fit = lossy_.fitted_ms, .breaches = {{.option = "h264:qp34"}}};
  for (const std::size_t expected : {1U, 0U}) {
    check_->take_report(report);
    EXPECT_EQ(check_->take_breaches().size(), expected);
  }
  LossyOptions later = lossy_;
  ++later.fitted_ms;
  check_->set_options(later);
  check_->take_report(report);
  EXPECT_THAT(check_->take_breaches(), testing::IsEmpty());
}

TEST_F(BudgetTest, NewOrdersAreDeployedOnceToTheRunningTask) {
  start(camera("door"));
  const auto runner = task("door").run.runner;
  host("door")->has_orders = true;
  run(std::chrono::seconds(5));
  EXPECT_EQ(host("door")->deployments, 2);
  EXPECT_EQ(task("door").run.runner, runner);
}

}  // namespace
}  // namespace tideline::fleet
