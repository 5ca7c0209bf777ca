// AccuracyBudget against a simulated camera, whose checks take ten frames.
#include "runtime/budget/accuracy_budget.h"

#include <cmath>
#include <random>
#include <utility>

#include <gtest/gtest.h>

#include "models/output/box_rows.h"

namespace tideline::budget {
namespace {

Terms detector_terms(double max_loss = 0.03) {
  return {max_loss, {{.name = "y", .type = ResultType::kBoxes}}, BoxThreshold{0.5, 0.1}, true};
}

class SteeredCamera : public testing::Test {
 protected:
  static constexpr int kCheckFrames = 10;

  std::vector<Tensor> result(bool shows_person) const {
    std::vector<Box> boxes;
    if (shows_person) boxes.push_back({0, 0, frame % 2 == 0 ? 1.0F : 1.3F, 1, 0.9F, 0});
    for (int car = 0; car < cars; ++car) boxes.push_back({static_cast<float>(car), 5, static_cast<float>(car + 1), 6, 0.8F, 1});
    std::vector<Tensor> outputs;
    outputs.push_back(box_tensor("y", boxes));
    return outputs;
  }
  // Returns the share of the frames in which the person was missed. It ends early when the option is withdrawn.
  double run(int frames) {
    double missed = 0;
    for (const int end = frame + frames; frame < end && budget.allows(option); ++frame) {
      if (pending && frame >= pending_since + kCheckFrames)
        budget.take_check({}, *std::exchange(pending, std::nullopt), result(has_person), result(was_seen));
      in_a_row = in_a_row < budget.following_limit(option) ? in_a_row + 1 : 0;
      const bool is_seen = has_person && budget.quantiser() <= visible_up_to && in_a_row <= followable;
      missed += has_person && !is_seen ? 1 : 0;
      if (auto check = budget.take_result(option.with_following(in_a_row > 0), result(is_seen))) {
        pending = std::move(check);
        pending_since = frame;
        was_seen = is_seen;
        ++checks;
      }
    }
    return missed / frames;
  }

  AccuracyBudget budget{detector_terms(), default_settings()};
  Option option{.codec = "h264:qp24"};
  bool has_person = true, was_seen = false;
  int visible_up_to = 51, cars = 0;
  std::uint32_t followable = 9, in_a_row = 0;
  int frame = 0, checks = 0, pending_since = 0;
  std::optional<Check> pending;
};

TEST_F(SteeredCamera, AnEmptySceneIsNoEvidence) {
  has_person = false;
  run(5000);
  EXPECT_EQ(budget.quantiser(), default_settings().quantiser.start);
  EXPECT_EQ(budget.records().at(option).agreement.frames(), 0U);
}

TEST_F(SteeredCamera, OnlyALossKeepsACongestedLinkFromLoweringTheCautiousStart) {
  EXPECT_EQ(budget.quantiser(), 18);
  EXPECT_EQ(budget.congested_quantiser(), 28);
  visible_up_to = 17;
  run(45);
  EXPECT_LT(budget.congested_quantiser(), 24);
}

TEST_F(SteeredCamera, AParkedCarDoesNotRaiseTheQuantiser) {
  has_person = false;
  cars = 1;
  run(2000);
  EXPECT_EQ(budget.quantiser(), default_settings().quantiser.start);
}

TEST_F(SteeredCamera, TheQuantiserDoesNotRiseWithoutChecks) {
  for (int i = 0; i < 1000; ++i) EXPECT_EQ(budget.take_result(option, result(true)).has_value(), i == 0);
  EXPECT_EQ(budget.quantiser(), default_settings().quantiser.start);
}

TEST_F(SteeredCamera, FogGivesFinerVideoAlsoBesideParkedCars) {
  cars = 30;
  run(1000);
  // One visitor earns no more.
  EXPECT_EQ(budget.quantiser(), 28);
  visible_up_to = 25;
  run(45);
  EXPECT_LE(budget.quantiser(), 25);
  run(2000);
  EXPECT_TRUE(budget.allows(option));
}

TEST_F(SteeredCamera, ItKeepsTheBudgetAtACliffWithATenthOfTheFramesChecked) {
  visible_up_to = 26;
  EXPECT_LT(run(20000), 0.03);
  EXPECT_GE(budget.quantiser(), 17);
  EXPECT_LE(checks, 2000);
}

TEST_F(SteeredCamera, VideoIsWithdrawnOnlyAtItsFinestAndReturnsAfterGrowingPauses) {
  visible_up_to = 0;
  for (const double pause_ms : {1.2e6, 2.4e6}) {
    run(250);
    ASSERT_FALSE(budget.allows(option));
    EXPECT_EQ(budget.quantiser(), 16);
    budget.take_new_fit();
    EXPECT_FALSE(budget.end_pauses(Millis(pause_ms - 1)));
    EXPECT_TRUE(budget.end_pauses(Millis(pause_ms)));
  }
}

TEST_F(SteeredCamera, AFittedOptionReturnsOnlyWithANewFit) {
  option = {.variant = "int8"};
  visible_up_to = 0;
  run(250);
  EXPECT_EQ(budget.withdrawn(), std::vector{option});
  EXPECT_FALSE(budget.end_pauses(Millis::max()));
  budget.take_new_fit();
  EXPECT_TRUE(budget.allows(option));
}

TEST_F(SteeredCamera, FollowingGrowsEndsAndReturnsByItsChecks) {
  option = {};
  EXPECT_FALSE(budget.following_limit(option));
  budget.permit_following({option});
  run(2000);
  EXPECT_EQ(budget.following_limit(option), 4U);
  followable = 0;
  EXPECT_LT(run(10000), 0.03);
  followable = 9;
  run(10000);
  EXPECT_EQ(budget.following_limit(option), 4U);
  budget.take_new_fit();
  EXPECT_GT(budget.records().at(option).agreement.frames(), 0U);
}

std::vector<Tensor> outputs_of(const std::vector<Box>& boxes) {
  std::vector<Tensor> outputs;
  outputs.push_back(box_tensor("y", boxes));
  return outputs;
}

// The original model gives a resting object scores from `least` to `most`, and the video never shows it. Both find a visitor.
AccuracyBudget after_missing_a_resting_object(const Option& video, double margin, float least, float most) {
  Terms terms = detector_terms();
  terms.threshold->margin = margin;
  AccuracyBudget budget(terms, default_settings());
  for (int frame = 0; frame < 5000; ++frame) {
    const std::vector<Box> found{{4, 0, 5, frame % 2 == 0 ? 1.0F : 1.3F, 0.9F, 0}};
    std::vector<Box> wanted = found;
    const float score = std::lerp(least, most, static_cast<float>(frame % 7) / 6);
    if (score >= 0.5 - margin) wanted.push_back({0, 0, 1, 1, score, 1});
    if (const auto check = budget.take_result(video, outputs_of(found)))
      budget.take_check({}, *check, outputs_of(wanted), outputs_of(found));
  }
  return budget;
}

TEST(AccuracyBudget, AnObjectThatWaversForTheOriginalModelCostsNeitherBytesNorVideo) {
  const Option video{.codec = "h264:qp24"};
  for (const double margin : {0.0, 0.1}) {
    const AccuracyBudget budget = after_missing_a_resting_object(video, margin, 0.42F, 0.58F);
    ASSERT_TRUE(budget.allows(video)) << margin;
    EXPECT_EQ(budget.quantiser(), 28) << margin;
    EXPECT_EQ(budget.records().at(video).agreement.overall(), 1) << margin;
  }
}

TEST(AccuracyBudget, VideoIsWithdrawnIfItLosesARestingObjectThatIsSteadyOrOftenClear) {
  const Option video{.codec = "h264:qp24"};
  for (const double margin : {0.0, 0.1})
    for (const auto& [least, most] : {std::pair{0.56F, 0.59F}, {0.45F, 0.74F}, {0.8F, 0.9F}})
      EXPECT_FALSE(after_missing_a_resting_object(video, margin, least, most).allows(video)) << margin << " " << least;
}

// Each of three moving boxes is lost by chance, at any quality. The results until a withdrawal, and the share that was checked.
std::pair<int, double> watch_dim_scene(double loss, unsigned seed, int frames) {
  AccuracyBudget budget(detector_terms(), default_settings());
  const Option option{.codec = "h264:qp24"};
  std::mt19937 random(seed);
  int frame = 0;
  double checks = 0;
  for (; frame < frames && budget.allows(option); ++frame) {
    std::vector<Box> all, seen;
    for (const float top : {0.0F, 2.0F, 4.0F}) {
      all.push_back({0, top, frame % 2 == 0 ? 1.0F : 1.3F, top + 1, 0.7F, 0});
      if (!std::bernoulli_distribution(loss)(random)) seen.push_back(all.back());
    }
    const Tensor wanted = box_tensor("y", all), found = box_tensor("y", seen);
    if (const auto check = budget.take_result(option, {&found, 1})) {
      budget.take_check({}, *check, {&wanted, 1}, {&found, 1});
      ++checks;
    }
  }
  return {frame, checks / frame};
}

TEST(AccuracyBudget, VideoThatLosesThreeTimesItsBudgetIsWithdrawnSoonAndGoodVideoStays) {
  for (unsigned seed = 0; seed < 20; ++seed) {
    EXPECT_LT(watch_dim_scene(0.17, seed, 5000).first, 1000) << seed;
    const auto [frames, checked] = watch_dim_scene(0.02, seed, 5000);
    EXPECT_EQ(frames, 5000) << seed;
    EXPECT_LT(checked, 0.15) << seed;
  }
}

TEST(AccuracyBudget, ABusySceneReachesCoarseVideoSoonAndLeavesItWhenScoresFall) {
  AccuracyBudget budget(detector_terms(), default_settings());
  for (int frame = 0; frame < 100; ++frame) {
    std::vector<Box> people;
    for (const float x : {0.0F, 2.0F, 4.0F, 6.0F}) people.push_back({x, 0, x + 1, frame % 2 == 0 ? 1.0F : 1.3F, 0.9F, 0});
    if (const auto check = budget.take_result({.codec = "h264:qp24"}, outputs_of(people)))
      budget.take_check({}, *check, outputs_of(people), outputs_of(people));
  }
  EXPECT_GE(budget.quantiser(), 40);
  for (int frame = 0; frame < 15; ++frame)
    budget.take_result({.codec = "h264:qp24"}, outputs_of({{0, 0, 1, frame % 2 == 0 ? 1.0F : 1.3F, 0.55F, 0}}));
  EXPECT_EQ(budget.quantiser(), 28);
}

TEST(AccuracyBudget, ChecksOnTheServerTakeAtMostAFifthOfTheBytesAlsoWhileTheyDisagree) {
  Terms terms = detector_terms();
  terms.check_bytes = 20'000;
  AccuracyBudget budget(terms, default_settings());
  double video = 0, checks = 0;
  for (const Option option{.codec = "h264:qp24"}; video < 1e7 && budget.allows(option); video += 1000) {
    budget.count_result_bytes(1000);
    if (const auto check = budget.take_result(option, outputs_of({}))) {
      checks += 30'000;
      budget.count_check_bytes(30'000);
      budget.take_check({}, *check, outputs_of({{0, 0, 1, 1, 0.9F, 0}}), outputs_of({}));
    }
  }
  EXPECT_FALSE(budget.withdrawn().empty());
  EXPECT_NEAR(checks / (video + checks), 0.17, 0.03);
}

TEST(AccuracyBudget, ASmallerBudgetStartsFiner) {
  const auto start = [](double max_loss) { return AccuracyBudget(detector_terms(max_loss), default_settings()).quantiser(); };
  EXPECT_EQ(start(0.026), start(0.03) - 1);
  EXPECT_EQ(start(0.5), start(0.03));
  EXPECT_EQ(start(0), 16);
}

TEST(BudgetOption, KeepsItsName) {
  for (const char* const name : {"", "follow", "int8", "jpeg:75", "bottleneck-int8+follow", "int8+h264:qp24+follow"})
    EXPECT_EQ(Option::named(name).name(), name);
  EXPECT_TRUE(Option::named("int8+h264:qp24").has_quantiser());
  EXPECT_FALSE(Option::named("h264:24").has_quantiser());
}

TEST(BudgetSettings, AChangeWorksOrIsRefused) {
  EXPECT_EQ(parse_settings("doubt=0,quantiser.start=24").value().quantiser.start, 24);
  for (const char* const text : {"doubt", "doubt=", "doubt=1x", "doubt=nan", "doubt=-1", "dout=1", ","})
    EXPECT_FALSE(parse_settings(text)) << text;
}

}  // namespace
}  // namespace tideline::budget
