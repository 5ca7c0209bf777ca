// Goal: the dispatcher is offered only lower qualities that a fit has measured, at their measured loss.
#include "control/tasks/video_levels.h"

#include <gmock/gmock.h>

namespace tideline::fleet {
namespace {

using testing::DoubleNear;
using testing::ElementsAre;
using testing::FieldsAre;
using testing::IsEmpty;

LossyOptions fitted_video() {
  return {.options = {{.codec = "h264:qp32", .agreement = 0.99}, {.codec = "jpeg:75", .agreement = 0.99}},
          .outside = {{.codec = "h264:qp40", .agreement = 0.8},
                      {.codec = "h264:qp38", .agreement = 0.96},
                      {.codec = "h264:qp36", .agreement = 0.95},
                      {.codec = "h264:qp34", .agreement = 0.995},
                      {.codec = "h264:qp30", .agreement = 0.96},
                      {.codec = "h264:35", .agreement = 0.96},
                      {.codec = "jpeg:50", .agreement = 0.96},
                      {.variant = "int8", .codec = "h264:qp33", .agreement = 0.96}}};
}

TEST(VideoLevels, AreTheCoarserQuantisersOfTheSameModelAtARisingCost) {
  const auto levels = video_levels(fitted_video(), 0.03);
  ASSERT_EQ(levels.size(), 1U);
  const auto near = [](double value) { return DoubleNear(value, 1e-9); };
  EXPECT_THAT(levels.at("h264:qp32").lower,
              ElementsAre(FieldsAre(34, near(0.003)), FieldsAre(36, near(0.04)), FieldsAre(38, near(0.04))));
  EXPECT_THAT(levels.at("h264:qp32").income, near(0.01));
}

TEST(VideoLevels, FollowingLeavesLessToSpend) {
  LossyOptions lossy = fitted_video();
  lossy.following = {{.option = "h264:qp32", .agreement = 0.98}, {.option = "", .agreement = 0.971}};
  EXPECT_NEAR(video_levels(lossy, 0.03).at("h264:qp32").income, 0.005, 1e-9);
}

TEST(VideoLevels, AVariantHasItsOwn) {
  LossyOptions lossy = fitted_video();
  lossy.options = {{.variant = "int8.0123abcd", .codec = "h264:qp32", .agreement = 0.98}};
  EXPECT_THAT(video_levels(lossy, 0.03).at("int8+h264:qp32").lower, ElementsAre(FieldsAre(33, testing::_)));
}

TEST(VideoLevels, NoneWithoutUnusedLossOrForARateFactor) {
  LossyOptions lossy = fitted_video();
  EXPECT_THAT(video_levels(lossy, 0.009), IsEmpty());
  lossy.options.front().codec = "h264:27";
  EXPECT_THAT(video_levels(lossy, 0.03), IsEmpty());
}

}  // namespace
}  // namespace tideline::fleet
