// Goal: a changed scene is noticed within 1,000 results, and a steady one costs few checks. Method: seeded random misses.
#include "models/output/drift_checks.h"

#include <cmath>
#include <functional>
#include <random>

#include <gtest/gtest.h>

namespace tideline {
namespace {

class DriftChecksTest : public testing::TestWithParam<unsigned> {
 protected:
  struct Frame {
    std::vector<float> exact, lossy;
  };
  using View = std::function<Frame()>;

  // The lossy result misses so many percent of the people, and no car.
  View road(int people, unsigned missed_percent, int cars = 0) {
    return [=, this] {
      Frame frame;
      for (int i = 0; i < people + cars; ++i) {
        const auto x = static_cast<float>(i);
        const std::initializer_list<float> box{x, 0, x + 1, 1, 0.9F, i < people ? 0.0F : 2.0F};
        frame.exact.insert(frame.exact.end(), box);
        if (i >= people || random_() % 100 >= missed_percent) frame.lossy.insert(frame.lossy.end(), box);
      }
      return frame;
    };
  }

  // One result in `spacing` is lossy.
  bool withdraws_within(int results, const View& view, int spacing = 1) {
    const auto tensor_of = [](const std::vector<float>& rows) {
      return Tensor{{"y", DType::kFloat32, {std::ssize(rows) / 6, 6}}, Buffer::copy_of(std::as_bytes(std::span(rows)))};
    };
    checked_ = 0;
    for (int i = 0; i < results; ++i) {
      if (!checks_.count_result(i % spacing == 0 ? "lossy" : "", true)) continue;
      ++checked_;
      const Frame frame = view();
      const Tensor exact = tensor_of(frame.exact), lossy = tensor_of(frame.lossy);
      checks_.compare("lossy", {&exact, 1}, {&lossy, 1});
      if (checks_.take_breaches().contains("lossy")) return true;
    }
    return false;
  }

  std::mt19937 random_{GetParam()};
  DriftChecks checks_{{{.name = "y", .type = ResultType::kBoxes}}, BoxThreshold{0.5}, 0.1};
  int checked_ = 0;
};

TEST_P(DriftChecksTest, ABusyDayDoesNotHideASparseNight) {
  ASSERT_FALSE(withdraws_within(3000, road(20, 6), 2));
  // 81 % agreement.
  EXPECT_TRUE(withdraws_within(1000, road(2, 32), 2));
  EXPECT_TRUE(checks_.measured().empty());
}

TEST_P(DriftChecksTest, ASteadySceneKeepsItsOptionWithFewChecks) {
  // 93 % agreement.
  EXPECT_FALSE(withdraws_within(50'000, road(2, 13)));
  EXPECT_LT(checked_, 3000);
}

TEST_P(DriftChecksTest, ParkedCarsDoNotHideMissedPeopleOnARareRoute) { EXPECT_TRUE(withdraws_within(1000, road(1, 80, 30), 16)); }

TEST_P(DriftChecksTest, AFewBoxesOfARareClassWithdrawNothingAndARarePersonDoes) {
  // It is missed in `frames` of every 100 checks, among 30 cars.
  const auto visitor = [&](int frames, float score) {
    return [=, this, checks = 0]() mutable {
      Frame frame = road(0, 0, 30)();
      if (checks++ % 100 < frames) frame.exact.insert(frame.exact.end(), {0, 5, 1, 6, score, 0});
      return frame;
    };
  };
  EXPECT_FALSE(withdraws_within(30'000, visitor(12, 0.65F)));
  EXPECT_TRUE(withdraws_within(30'000, visitor(20, 0.85F)));
}

TEST_P(DriftChecksTest, AShortIncidentIsNoBreachAndAnEmptySceneEndsItsChecks) {
  EXPECT_FALSE(withdraws_within(60, road(1, 100)));
  EXPECT_GT(checked_, 50);
  EXPECT_TRUE(checks_.suspects("lossy"));
  EXPECT_FALSE(withdraws_within(1000, road(0, 0)));
  EXPECT_LT(checked_, 45);
  EXPECT_FALSE(checks_.suspects("lossy"));
}

TEST_P(DriftChecksTest, AnUnusedOptionTakesNoChecksAndStaysDue) {
  EXPECT_FALSE(checks_.count_result("standby", false));
  EXPECT_FALSE(withdraws_within(1000, road(1, 0)));
  EXPECT_EQ(checked_, 30);
  EXPECT_TRUE(checks_.count_result("standby", true));
}

TEST_P(DriftChecksTest, ValuesAreJudgedByTheirRelativeError) {
  checks_ = {{{.name = "y", .type = ResultType::kValues}}, std::nullopt, 0.01};
  for (const float value : {100.9F, 102.0F, NAN}) {
    const auto view = [&] { return Frame{std::vector(6, 100.0F), std::vector(6, value)}; };
    EXPECT_EQ(withdraws_within(1000, view), !(value < 101)) << value;
  }
}

INSTANTIATE_TEST_SUITE_P(Seeds, DriftChecksTest, testing::Range(0U, 5U));

}  // namespace
}  // namespace tideline
