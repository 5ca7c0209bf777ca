// Goal: a frequent class hides no loss of a rare one, and empty frames prove nothing. Method: boxes written here.
#include "models/output/scene_agreement.h"

#include <gtest/gtest.h>

namespace tideline {
namespace {

// Cars are class 2 and the person class 0; a score of 0 leaves the person out.
std::vector<Tensor> street(int cars, float person_score = 0) {
  std::vector<float> rows;
  for (float x = 0; x < static_cast<float>(cars); ++x) rows.insert(rows.end(), {x, 0, x + 1, 1, 0.9F, 2});
  if (person_score > 0) rows.insert(rows.end(), {0, 5, 1, 6, person_score, 0});
  std::vector<Tensor> result;
  result.push_back({{"boxes", DType::kFloat32, {std::ssize(rows) / 6, 6}}, Buffer::copy_of(std::as_bytes(std::span(rows)))});
  return result;
}

struct SceneAgreementTest : testing::Test {
  void see(int frames, const std::vector<Tensor>& reference, const std::vector<Tensor>& result) {
    for (int i = 0; i < frames; ++i) scene.add(reference, result);
  }
  SceneAgreement scene{{{.name = "boxes", .type = ResultType::kBoxes}}, BoxThreshold{0.3}, 100};
};

struct ScoreMarginTest : SceneAgreementTest {
  ScoreMarginTest() { scene = {{{.name = "boxes", .type = ResultType::kBoxes}}, BoxThreshold{0.5, 0.1}, 100}; }
};

TEST_F(SceneAgreementTest, ParkedCarsDoNotHideAMissedPerson) {
  see(85, street(30), street(30));
  EXPECT_TRUE(scene.is_within(0.03));
  see(15, street(30, 0.8F), street(30));
  EXPECT_GT(scene.overall(), 0.99);
  EXPECT_FALSE(scene.is_within(0.03));
  EXPECT_TRUE(scene.is_outside(0.03));
  EXPECT_EQ(scene.worst_class().value().label, 0);
  EXPECT_FALSE(scene.strict());
}

TEST_F(SceneAgreementTest, AFewBoxesOfARareClassRefuseNothing) {
  for (const double margin : {0.0, 0.1}) {
    scene = {{{.name = "boxes", .type = ResultType::kBoxes}}, BoxThreshold{0.5, margin}, 100};
    for (int round = 0; round < 5; ++round) {
      see(81, street(4), street(4));
      // The "sports balls" of vtest.avi.
      for (const int score : {68, 78, 77, 50, 63, 57, 52, 57, 54, 69, 73, 60, 54, 55, 65, 62, 59, 56, 54})
        see(1, street(8, static_cast<float>(score) / 100), street(8));
      EXPECT_TRUE(scene.is_within(0.03)) << margin;
      EXPECT_FALSE(scene.is_outside(0.03)) << margin;
    }
  }
}

TEST_F(ScoreMarginTest, FlickerInBothDirectionsIsNoLoss) {
  for (int i = 0; i < 25; ++i) {
    see(2, street(1, 0.45F), street(1, 0.55F));
    see(2, street(1, 0.55F), street(1, 0.45F));
  }
  EXPECT_EQ(scene.overall(), 1);
  EXPECT_DOUBLE_EQ(scene.strict().value(), 2.0 / 3);
  EXPECT_TRUE(scene.is_within(0.03));
}

TEST_F(ScoreMarginTest, WeakBoxesAreNoEvidenceAndWeakerOnesNoPartners) {
  see(10, street(0, 0.45F), street(0));
  EXPECT_EQ(scene.frames(), 0);
  see(10, street(0, 0.55F), street(0, 0.39F));
  EXPECT_EQ(scene.overall(), 0);
}

TEST_F(ScoreMarginTest, AGeneralFallOfScoresHidesNoPeople) {
  for (const float fallen : {0.45F, 0.0F}) {
    // An earlier rise does not pay for it.
    see(100, street(30, 0.45F), street(30, 0.55F));
    EXPECT_TRUE(scene.is_within(0.03));
    see(60, street(30, 0.55F), street(30, fallen));
    EXPECT_GT(scene.overall(), 0.98);
    EXPECT_TRUE(scene.is_outside(0.03)) << fallen;
    EXPECT_EQ(scene.worst_class().value().label, 0);
  }
}

TEST_F(ScoreMarginTest, AnObjectThatRestsAtTheThresholdRefusesNothing) {
  see(100, street(1, 0.51F), street(1, 0.48F));
  EXPECT_TRUE(scene.is_within(0.03));
}

TEST_F(SceneAgreementTest, FlickerAtTheThresholdCountsOnlyOverall) {
  see(80, street(30), street(30));
  see(20, street(30, 0.32F), street(30));
  EXPECT_DOUBLE_EQ(scene.overall(), 6000.0 / 6020);
  EXPECT_TRUE(scene.is_within(0.03));
}

TEST_F(SceneAgreementTest, OneMissedBoxOfEightyIsWithinThreePercentButFiveAreNot) {
  see(80, street(1), street(1));
  see(1, street(1), street(0));
  EXPECT_TRUE(scene.is_within(0.03));
  EXPECT_FALSE(scene.is_within(0.01));
  see(2, street(2), street(0));
  EXPECT_GT(scene.overall(), 0.96);
  EXPECT_FALSE(scene.is_within(0.03));
}

TEST_F(SceneAgreementTest, EmptyFramesNeitherProveNorClear) {
  see(500, street(0), street(0));
  EXPECT_FALSE(scene.is_within(0.5));
  see(3, street(30), street(30));
  EXPECT_FALSE(scene.is_within(0.03));
  EXPECT_FALSE(scene.is_outside(0.03));
  see(15, street(0), street(0, 0.8F));
  see(500, street(0), street(0));
  EXPECT_EQ(scene.frames(), 18);
  EXPECT_TRUE(scene.is_outside(0.03));
}

TEST_F(SceneAgreementTest, ALongGoodPastDoesNotHideAChange) {
  see(2000, street(10), street(10));
  see(50, street(10), street(8));
  EXPECT_TRUE(scene.is_outside(0.03));
}

}  // namespace
}  // namespace tideline
