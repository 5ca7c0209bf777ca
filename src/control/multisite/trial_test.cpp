// Goal: a trial refuses a broken version, and blames none for what is not its fault. Method: counts and a manual clock.
#include "control/multisite/trial.h"

#include <gtest/gtest.h>

namespace tideline::multisite {
namespace {

class TrialTest : public testing::Test {
 protected:
  // Five frames a second, until there is a verdict.
  Verdict run(int seconds, std::uint64_t missed_per_s = 0, bool compares = true) {
    Verdict verdict;
    for (int i = 0; i < seconds && verdict.phase == Phase::kTrial; ++i) {
      door().requests += 5;
      door().missed += missed_per_s;
      verdict = trial_->step(service_, compares, now_ += std::chrono::seconds(1));
    }
    return verdict;
  }
  void see(int frames, SpotCheck check) {
    for (int i = 0; i < frames; ++i) trial_->see(check);
  }
  TaskService& door() { return service_.tasks["door"]; }

  Service service_{.tasks = {{"door", {.runs = true, .requests = 1500, .guaranteed_mhz = 5000}}}};
  SteadyTime now_;
  std::optional<Trial> trial_{std::in_place, service_, std::chrono::minutes(10), now_};
};

TEST_F(TrialTest, ItNeedsItsTimeAndFramesWithObjects) {
  see(100, {0, 0});
  see(14, {2, 1});
  EXPECT_NE(run(700).note.find("14 of 15 frames"), std::string::npos);
  see(1, {2, 1});
  EXPECT_EQ(run(1).phase, Phase::kDone);
}

TEST_F(TrialTest, UnderHalfOfTheObjectsFailsAtOnceUnlessConfirmed) {
  see(15, {5, 2});
  EXPECT_EQ(run(1).phase, Phase::kFailed);
  EXPECT_EQ(run(599, 0, false).phase, Phase::kTrial);
  EXPECT_EQ(run(1, 0, false).phase, Phase::kDone);
}

TEST_F(TrialTest, MissedDeadlinesFailOnlyIfThePreviousVersionMetThem) {
  EXPECT_NE(run(61, 2, false).note.find("deadlines"), std::string::npos);
  door().missed = 600;
  trial_.emplace(service_, std::chrono::minutes(10), now_);
  EXPECT_EQ(run(600, 2, false).phase, Phase::kDone);
}

TEST_F(TrialTest, ATaskThatStopsOrLosesHalfItsRateFails) {
  door().guaranteed_mhz = 2000;
  EXPECT_EQ(run(30).phase, Phase::kTrial);
  door().guaranteed_mhz = 2500;
  EXPECT_EQ(run(100).phase, Phase::kTrial);
  door().runs = false;
  EXPECT_EQ(run(60).phase, Phase::kFailed);
}

TEST_F(TrialTest, AnOutageOfTheServerPausesIt) {
  service_.is_alone = true;
  EXPECT_EQ(run(1000, 5, false).phase, Phase::kTrial);
  service_.is_alone = false;
  EXPECT_EQ(run(599, 0, false).phase, Phase::kTrial);
  EXPECT_EQ(run(1, 0, false).phase, Phase::kDone);
}

TEST(SpotCheck, AnObjectIsFoundByItsLabelAndPlace) {
  const auto image = [](std::uint32_t side, std::vector<Detection> boxes) {
    return ModelResult(Detections{.frames = {{.size = Detections::Size{side, side}, .boxes = std::move(boxes)}}});
  };
  const ScoredClass person{.label = "person"}, car{.label = "car"};
  const SpotCheck check = compare_results(
      image(100, {{person, 0, 0, 20, 20}, {person, 1, 1, 21, 21}, {car, 50, 50, 70, 70}, {person, 80, 80, 90, 90}}),
      image(200, {{person, 2, 2, 42, 42}, {person, 100, 100, 140, 140}}));
  EXPECT_EQ(check.objects, 4U);
  EXPECT_EQ(check.found, 1U);
  EXPECT_EQ(compare_results(Classes{.rows = {{car}}}, Classes{.rows = {{car, person}}}).found, 1U);
  EXPECT_EQ(compare_results(Classes{.rows = {{car}}}, OutputArrays()).found, 0U);
}

}  // namespace
}  // namespace tideline::multisite
