// TaskOptions, and how the orders of a budget reach a node's camera.
#include "control/coordinator/wanted/task_options.h"

#include <filesystem>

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

TEST_F(BudgetTest, AWithdrawalChangesTheOfferEvenIfItCannotBeStored) {
  std::vector<std::string> warnings;
  BudgetKeeper keeper([&](LogLevel level, const std::string& line) {
    if (level == LogLevel::kWarning) warnings.push_back(line);
  });
  keeper.keep({{.budget = {.max_loss = 0.03, .folder = lossy_.folder}, .name = "door", .check = check_, .first = {lossy_}}});
  const BudgetKeeper::Offers first = keeper.update();
  EXPECT_EQ(keeper.update(), first);
  std::filesystem::remove_all(lossy_.folder);
  check_->take_report({.fit = lossy_.fitted_ms, .breaches = {{.option = "h264:qp34", .frames = 60, .overall = 0.95}}});
  const LossyOptions offered = keeper.update().at(lossy_.folder)->lossy;
  ASSERT_EQ(offered.options.size(), 2U);
  EXPECT_TRUE(offered.options[0].is_within_budget);
  EXPECT_FALSE(offered.options[1].is_within_budget);
  EXPECT_EQ(check_->orders().fit, lossy_.fitted_ms);
  EXPECT_THAT(warnings, has_line("h264:qp34 has 95.0 % agreement"));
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
