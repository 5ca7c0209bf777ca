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
  SceneAgreement scene{{{.name = "boxes", .type = ResultType::kBoxes}}, 0.3, 100};
};

TEST_F(SceneAgreementTest, ParkedCarsDoNotHideMissedPeopleHoweverRare) {
  for (int visit = 0; visit < 4; ++visit) {
    see(150, street(30), street(30));
    EXPECT_TRUE(scene.is_within(0.03));
    see(1, street(30, 0.8F), street(30));
  }
  EXPECT_GT(scene.overall(), 0.999);
  EXPECT_FALSE(scene.is_within(0.03));
  EXPECT_TRUE(scene.is_outside(0.03));
  EXPECT_EQ(scene.worst_class().value().label, 0);
}

TEST_F(SceneAgreementTest, FlickerAtTheThresholdCountsOnlyOverall) {
  see(80, street(30), street(30));
  see(20, street(30, 0.32F), street(30));
  EXPECT_DOUBLE_EQ(scene.overall(), 6000.0 / 6020);
  EXPECT_TRUE(scene.is_within(0.03));
}

TEST_F(SceneAgreementTest, EmptyFramesNeitherProveNorClear) {
  see(500, street(0), street(0));
  EXPECT_FALSE(scene.is_within(0.5));
  see(3, street(30), street(30));
  EXPECT_FALSE(scene.is_within(0.03));
  EXPECT_FALSE(scene.is_outside(0.03));
  see(5, street(0), street(0, 0.8F));
  see(500, street(0), street(0));
  EXPECT_EQ(scene.frames(), 8);
  EXPECT_TRUE(scene.is_outside(0.03));
}

TEST_F(SceneAgreementTest, ALongGoodPastDoesNotHideAChange) {
  see(2000, street(10), street(10));
  see(50, street(10), street(8));
  EXPECT_TRUE(scene.is_outside(0.03));
}

}  // namespace
}  // namespace tideline
