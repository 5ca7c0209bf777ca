// Goal: boxes stay on their objects, and the model runs on unexplained change and at least once a second. Method: textured
// squares on a textured ground, whose true boxes stand for the model's.
#include "models/gates/box_follower.h"

#include <algorithm>
#include <cmath>
#include <random>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "models/output/box_rows.h"

namespace tideline {
namespace {

using Change = CellDifferences::Change;
using testing::ElementsAre;

constexpr int kSceneSide = 160;

Box square_at(float x, float y, float side = 32) { return {x, y, x + side, y + side, 0.9F, 0}; }

struct Light {
  float gain = 1, offset = 0;
  float noise = 0;  // its standard deviation
  float from = 0;   // pixels above or to the left of this are clear
};

BoxFollower::Frame scene_with(const std::vector<Box>& objects, int side = kSceneSide, Light light = {}, unsigned seed = 0) {
  std::mt19937 random(seed);
  const auto uniform = [&] { return static_cast<float>(random() % 2001) / 1000 - 1; };
  std::vector<std::uint8_t> pixels;
  for (int row = 0; row < side; ++row)
    for (int column = 0; column < side; ++column) {
      const auto x = static_cast<float>(column), y = static_cast<float>(row);
      float grey = 60 + 8 * std::sin(x / 5) * std::sin(y / 7);
      for (const Box& box : objects)
        if (x >= box.x1 && x < box.x2 && y >= box.y1 && y < box.y2)
          grey = 170 + 30 * std::sin((x - box.x1) / 4) + 30 * std::sin((y - box.y1) / 5);
      if (std::min(x, y) >= light.from) grey = light.gain * grey + light.offset;
      if (light.noise > 0) grey += light.noise * (uniform() + uniform() + uniform());
      pixels.push_back(static_cast<std::uint8_t>(std::clamp(grey, 0.0F, 255.0F)));
    }
  const auto length = static_cast<std::uint32_t>(side);
  return std::make_shared<const FlowFrame>(ImageView{length, length, 1, pixels.data()});
}

SharedResult::Value result_with(const std::vector<Box>& boxes, std::string variant = "") {
  SharedResult::Value value{.variant = std::move(variant)};
  value.outputs.push_back(box_tensor("boxes", boxes));
  return value;
}

class BoxFollowerTest : public testing::Test {
 protected:
  PictureGates::Decision decide(const std::vector<Box>& objects) {
    const BoxFollower::Frame frame = scene_with(objects, kSceneSide, light, number);
    return follower.decide(frame, period * number++);
  }

  // The numbers of the frames that are sent. All others must have their objects' boxes.
  std::vector<int> play(int frames, const std::function<std::vector<Box>(float)>& objects_in) {
    std::vector<int> sent;
    while (frames-- > 0) {
      const std::vector<Box> objects = objects_in(static_cast<float>(number));
      const PictureGates::Decision decision = decide(objects);
      if (decision.own) {
        sent.push_back(number - 1);
        decision.own->set(result_with(objects));
      } else {
        expect_boxes(decision, objects);
      }
    }
    return sent;
  }

  static void expect_boxes(const PictureGates::Decision& decision, const std::vector<Box>& objects) {
    const std::vector<Box> boxes = box_rows(decision.follow(*decision.known->get()).value().at(0)).value();
    ASSERT_EQ(boxes.size(), objects.size());
    for (std::size_t i = 0; i < boxes.size(); ++i) {
      EXPECT_NEAR(boxes[i].x1, objects[i].x1, 1);
      EXPECT_NEAR(boxes[i].y2, objects[i].y2, 1);
    }
  }

  static std::vector<Box> walker(float frame) { return {square_at(10 + 4 * frame, 20 + frame)}; }

  int number = 0;
  Light light;
  Nanos period = std::chrono::milliseconds(200);
  std::uint32_t limit = 4;
  BoxFollower follower{0.5, [this](const std::string& variant) { return variant.empty() ? std::optional(limit) : std::nullopt; }};
};

class BoxFollowerInAnyLight : public BoxFollowerTest, public testing::WithParamInterface<Light> {
 protected:
  BoxFollowerInAnyLight() { light = GetParam(); }

  static std::vector<Box> in_corner(float frame) { return {square_at(70 + 3 * frame, 70 + frame)}; }
};

// Clear air, fog, dense fog, night, a noisy camera in clear air and at dusk, a dark corner, and a patch of fog.
INSTANTIATE_TEST_SUITE_P(Lights, BoxFollowerInAnyLight,
                         testing::Values(Light{}, Light{0.25F, 130}, Light{0.125F, 150}, Light{0.1F, 0}, Light{1, 0, 6},
                                         Light{0.25F, 0, 1.5F}, Light{0.125F, 0, 0, 50}, Light{0.125F, 200, 0, 50}));

TEST_P(BoxFollowerInAnyLight, BoxesMoveAndASmallNewcomerRunsTheModelAtOnce) {
  const auto with_newcomer = [](float frame) {
    std::vector<Box> objects = in_corner(frame);
    if (frame >= 3) objects.push_back({130, 126, 138, 148, 0.9F, 0});
    return objects;
  };
  EXPECT_THAT(play(11, with_newcomer), ElementsAre(0, 1, 3, 4, 9));
}

TEST_P(BoxFollowerInAnyLight, AnObjectThatVanishesRunsTheModelAtOnce) {
  play(3, in_corner);
  EXPECT_TRUE(decide({}).own);
}

TEST_P(BoxFollowerInAnyLight, NoiseAndExposureAreNoChange) {
  const auto empty = [](float) { return std::vector<Box>(); };
  EXPECT_THAT(play(3, empty), ElementsAre(0));
  light.from = 0;
  Light brighter = light;
  brighter.offset += 20;
  EXPECT_LT(
      CellDifferences(*scene_with({}, kSceneSide, light, 1), *scene_with({}, kSceneSide, brighter, 2)).count(Change::kFaint), 6);
}

TEST(BoxFlow, FindsRandomShifts) {
  for (unsigned seed = 0; seed < 100; ++seed) {
    std::mt19937 random(seed);
    const auto between = [&](float low, float high) { return low + (high - low) * static_cast<float>(random() % 1000) / 1000; };
    const Box before = square_at(between(20, 60), between(20, 60), between(24, 64));
    const Box after = square_at(before.x1 + between(-6, 6), before.y1 + between(-6, 6), before.x2 - before.x1);
    std::vector<Box> boxes{before};
    move_boxes(*scene_with({before}), *scene_with({after}), boxes);
    EXPECT_NEAR(boxes[0].x1, after.x1, 1) << "seed " << seed;
    EXPECT_NEAR(boxes[0].y2, after.y2, 1) << "seed " << seed;
  }
}

TEST(BoxFlow, TakesAnyBoxesAndSizes) {
  const std::vector<float> numbers{NAN, INFINITY, -INFINITY, 3e38F, -3e38F, -1, 0, 0.5F, 3, 40};
  std::mt19937 random(1);
  for (const int side : {1, 2, 3, 7, 41}) {
    std::vector<Box> boxes(500, square_at(0, 0, 100));
    for (std::size_t i = 1; i < boxes.size(); ++i)
      for (float* number : {&boxes[i].x1, &boxes[i].y1, &boxes[i].x2, &boxes[i].y2}) *number = numbers[random() % numbers.size()];
    const BoxFollower::Frame empty = scene_with({}, side), full = scene_with({square_at(0, 0)}, side);
    CellDifferences changes(*empty, *full);
    EXPECT_EQ(changes.count(Change::kFaint) > 0, side > 4);
    for (const Box& box : boxes) changes.explain(box);
    EXPECT_EQ(changes.count(Change::kFaint), 0);
    move_boxes(*full, *empty, boxes);
    EXPECT_EQ(boxes.back().score, 0.9F);
  }
}

TEST_F(BoxFollowerTest, ANewObjectIsConfirmedAndThenRunsOnceASecond) {
  EXPECT_THAT(play(17, walker), ElementsAre(0, 1, 6, 11, 16));
}

TEST_F(BoxFollowerTest, ASlowCameraStillRunsOnceASecond) {
  period = std::chrono::milliseconds(400);
  EXPECT_THAT(play(8, walker), ElementsAre(0, 1, 3, 5, 7));
}

TEST_F(BoxFollowerTest, TheLimitHoldsOnlyWhileAnythingMoves) {
  limit = 1;
  EXPECT_THAT(play(8, walker), ElementsAre(0, 1, 3, 5, 7));
  EXPECT_THAT(play(21, [](float) { return walker(7); }), ElementsAre(17, 27));
}

TEST_F(BoxFollowerTest, AWeakBoxExplainsNoChangeAndIsNewWhenItsScoreRises) {
  const auto rising = [](float frame) {
    std::vector<Box> objects = walker(frame);
    if (frame < 3) objects[0].score = 0.45F;
    return objects;
  };
  EXPECT_THAT(play(10, rising), ElementsAre(0, 1, 2, 3, 4, 9));
}

TEST_F(BoxFollowerTest, FramesFollowAResultThatIsUnderWay) {
  play(6, walker);
  const PictureGates::Decision key = decide(walker(6)), next = decide(walker(7)), last = decide(walker(8));
  ASSERT_TRUE(key.own && next.is_hit() && last.is_hit());
  // Its box is not quite the one that was followed until then.
  key.own->set(result_with({square_at(36, 28)}));
  expect_boxes(next, {square_at(40, 29)});
  expect_boxes(last, {square_at(44, 30)});
  EXPECT_EQ(last.since_sent, 2 * period);
}

TEST_F(BoxFollowerTest, NothingFollowsAFailureOrAVariantWithoutALimit) {
  play(6, walker);
  decide(walker(6)).own->fail();
  const PictureGates::Decision key = decide(walker(7)), next = decide(walker(8));
  ASSERT_TRUE(key.own && next.is_hit());
  key.own->set(result_with(walker(7), "h264:35"));
  EXPECT_FALSE(next.follow(*next.known->get()));
  EXPECT_TRUE(decide(walker(7)).own);
}

TEST_F(BoxFollowerTest, AnotherSizeOrAnEarlierTimeRunsTheModel) {
  EXPECT_THAT(play(3, [](float) { return std::vector<Box>(); }), ElementsAre(0));
  EXPECT_TRUE(follower.decide(scene_with({}), -period).own);
  EXPECT_TRUE(follower.decide(scene_with({}, 64), Nanos(0)).own);
}

}  // namespace
}  // namespace tideline
