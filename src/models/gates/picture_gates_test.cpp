// Goal: no gate hides a figure, by day or at night; noise is no motion; repeated results expire and match the frame's geometry.
// Method: drawn scenes with seeded sensor noise, through JPEG, with a clock that the test sets.
#include "models/gates/picture_gates.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <random>

#include <gtest/gtest.h>

#include "core/image/encode.h"
#include "models/gates/motion.h"

namespace tideline {
namespace {

using std::chrono::seconds;
using Colour = std::array<double, 3>;

struct Figure {
  double x = 0, y = 0, width = 0, height = 0;  // as parts of the frame
  Colour colour{};
};
struct Scene {
  std::uint32_t width = 320;
  std::uint32_t height = 180;
  Colour ground{120, 120, 120};
  double relief = 60;  // the background's range, in levels
  double noise = 0;    // standard deviation of each pixel's channels
  std::uint32_t seed = 0;
  std::optional<Figure> figure = {};
};

PictureLook look_of(const Scene& scene) {
  std::mt19937 relief(7);
  std::array<double, 256> patches{};
  for (double& patch : patches) patch = static_cast<double>(relief() % 101) / 100 - 0.5;
  std::mt19937 random(scene.seed);
  std::normal_distribution<double> normal;
  std::vector<std::uint8_t> pixels;
  for (std::uint32_t row = 0; row < scene.height; ++row)
    for (std::uint32_t column = 0; column < scene.width; ++column) {
      const double x = (column + 0.5) / scene.width;
      const double y = (row + 0.5) / scene.height;
      const std::optional<Figure>& figure = scene.figure;
      const bool is_figure =
          figure && x >= figure->x && x < figure->x + figure->width && y >= figure->y && y < figure->y + figure->height;
      const double patch = scene.relief * patches[static_cast<std::size_t>(y * 16) * 16 + static_cast<std::size_t>(x * 16)];
      const double noise = scene.noise > 0 ? scene.noise * normal(random) : 0;
      for (std::size_t channel = 0; channel < 3; ++channel)
        pixels.push_back(static_cast<std::uint8_t>(
            std::clamp((is_figure ? figure->colour[channel] : scene.ground[channel] + patch) + noise, 0.0, 255.0)));
    }
  return look_at(encode_jpeg({scene.width, scene.height, 3, pixels.data()}, 85).value()).value();
}

bool has_moved(const Scene& a, const Scene& b) {
  return has_changed_region(look_of(a), look_of(b), kMotionCellsDefault, kMotionThresholdDefault);
}

constexpr Figure kWalker{.x = 0.3, .y = 0.6, .width = 0.025, .height = 0.12, .colour = {20, 20, 20}};

TEST(MotionByRegion, DetectsASmallFigureAnywhereThatTheMeanHides) {
  std::mt19937 random(1);
  for (std::uint32_t seed = 1; seed <= 20; ++seed) {
    Figure figure = kWalker;
    figure.x = (1 - figure.width) * static_cast<double>(seed <= 2 ? (seed - 1) * 100UL : random() % 101) / 100;
    figure.y = (1 - figure.height) * static_cast<double>(seed <= 2 ? (seed - 1) * 100UL : random() % 101) / 100;
    const Scene occupied{.noise = 3, .seed = seed, .figure = figure};
    EXPECT_TRUE(has_moved({.noise = 3}, occupied)) << "seed " << seed;
    EXPECT_LT(difference(look_of({.noise = 3}), look_of(occupied)), 0.001) << "seed " << seed;
  }
}

TEST(MotionByRegion, SeparatesADarkFigureFromSensorNoise) {
  for (const double noise : {0, 3, 8, 14})
    for (std::uint32_t seed = 1; seed <= 5; ++seed) {
      SCOPED_TRACE(testing::Message() << "noise " << noise << ", seed " << seed);
      const Scene night{.ground = {35, 35, 35}, .relief = 4, .noise = noise};
      Scene next = night;
      next.seed = seed;
      EXPECT_FALSE(has_moved(night, next));
      next.figure = Figure{.x = 0.15 * seed, .y = 0.4, .width = 0.04, .height = 0.2, .colour = {52, 52, 52}};
      EXPECT_TRUE(has_moved(night, next));
    }
}

TEST(MotionByRegion, DetectsAColourOfTheSameBrightness) {
  Scene scene{.ground = {76, 76, 76}, .relief = 0};
  const Scene empty = scene;
  scene.figure = kWalker;
  scene.figure->colour = {255, 0, 0};
  EXPECT_TRUE(has_moved(empty, scene));
}

TEST(MotionByRegion, IgnoresFlickerButNotALightOrAnotherScene) {
  EXPECT_FALSE(has_moved({.noise = 2}, {.ground = {124, 124, 124}, .noise = 2, .seed = 1}));
  EXPECT_TRUE(has_moved({}, {.ground = {124, 124, 124}, .figure = kWalker}));
  EXPECT_TRUE(has_moved({}, {.ground = {140, 140, 140}}));
  EXPECT_TRUE(has_moved({}, {.relief = -60})) << "every cell differs, and the median difference is 0";
}

TEST(MotionByRegion, CountsOnlyCellsThatTouch) {
  constexpr std::size_t kSide = PictureLook::kSide;
  const PictureLook before;
  PictureLook after;
  // The end of a row does not touch the start of the next.
  for (const std::size_t cell : {kSide - 1, kSide, 9 * kSide + 9}) after.grey[cell] = 6;
  EXPECT_TRUE(has_changed_region(before, after, 1, 6));
  EXPECT_FALSE(has_changed_region(before, after, 1, 7));
  EXPECT_FALSE(has_changed_region(before, after, 2, 6));
  after.grey[10 * kSide + 10] = after.grey[11 * kSide + 9] = 6;
  EXPECT_TRUE(has_changed_region(before, after, 3, 6));
  EXPECT_FALSE(has_changed_region(before, after, 4, 6));
}

constexpr PictureGates::Motion kByMean{.least = 0.001, .max_age = seconds(10)};
constexpr PictureGates::Motion kByRegion{.cells = kMotionCellsDefault, .max_age = seconds(10)};
constexpr PictureGates::Cache kBoxCache{.size = 10, .distance = 4, .max_age = seconds(10)};
constexpr PictureGates::Cache kClassCache{.size = 10, .distance = 4, .max_age = seconds(10), .is_classification = true};

// Whether the second scene gets the first one's result.
bool repeats(const PictureGates::Rule& rule, const Scene& first, const Scene& second) {
  PictureGates gates({rule});
  gates.decide(look_of(first), {}).own->set({});
  return gates.decide(look_of(second), {}).is_hit();
}

TEST(PictureGates, ResultsExpire) {
  const PictureLook look = look_of({});
  for (const PictureGates::Rule& rule : std::vector<PictureGates::Rule>{kByMean, kByRegion, kBoxCache, kClassCache}) {
    PictureGates gates({rule});
    for (int second = 0; second < 35; ++second) {
      const PictureGates::Decision decision = gates.decide(look, SteadyTime(seconds(second)));
      ASSERT_EQ(decision.is_hit(), second % 10 != 0) << second;
      EXPECT_EQ(decision.since_sent, seconds(second % 10));
      if (decision.own) decision.own->set({});
    }
  }
}

TEST(PictureGates, TheTimeInANodesCacheCountsTowardsTheAge) {
  const PictureLook look = look_of({});
  PictureGates gates({kByRegion, kBoxCache});
  gates.decide(look, {}).own->set({.outputs = {}, .age = seconds(8)});
  EXPECT_TRUE(gates.decide(look, SteadyTime(seconds(1))).is_hit());
  EXPECT_FALSE(gates.decide(look, SteadyTime(seconds(2))).is_hit());
}

TEST(PictureGates, PendingResultsAreSharedAndFailedOnesAreNot) {
  const PictureLook look = look_of({});
  PictureGates gates({kByRegion, kBoxCache});
  const auto first = gates.decide(look, {});
  EXPECT_EQ(gates.decide(look, {}).known, first.own);
  first.own->fail();
  EXPECT_EQ(first.own->wait(CancelToken()), nullptr);
  EXPECT_FALSE(gates.decide(look, {}).is_hit());
}

TEST(PictureGates, OneMoreFrameRunsAfterMotion) {
  for (const auto& rules :
       std::vector<std::vector<PictureGates::Rule>>{{kByRegion}, {kByRegion, kBoxCache}, {kBoxCache, kByRegion}}) {
    PictureGates gates(rules);
    const auto runs = [&](std::uint32_t seed, std::optional<Figure> figure) {
      const auto decision = gates.decide(look_of({.noise = 3, .seed = seed, .figure = figure}), {});
      if (decision.own) decision.own->set({});
      return !decision.is_hit();
    };
    EXPECT_TRUE(runs(0, {}));
    EXPECT_FALSE(runs(1, {}));
    EXPECT_TRUE(runs(2, kWalker));
    EXPECT_FALSE(runs(2, kWalker)) << "a copy of the frame";
    EXPECT_TRUE(runs(3, kWalker));
    EXPECT_FALSE(runs(4, kWalker));
  }
}

TEST(PictureGates, AStillSceneRepeatsNoFollowedResult) {
  const PictureLook look = look_of({});
  PictureGates gates({kByRegion});
  gates.decide(look, {}).own->set({.outputs = {}, .is_followed = true});
  const auto next = gates.decide(look, {});
  ASSERT_FALSE(next.is_hit());
  next.own->set({});
  EXPECT_TRUE(gates.decide(look, {}).is_hit());
}

TEST(PictureGates, AnotherGeometryIsNoHit) {
  for (const PictureGates::Rule& rule : std::vector<PictureGates::Rule>{kByMean, kByRegion, kBoxCache, kClassCache}) {
    EXPECT_TRUE(repeats(rule, {}, {}));
    EXPECT_FALSE(repeats(rule, {}, {.height = 240}));
  }
  EXPECT_FALSE(repeats(kBoxCache, {}, {.width = 640, .height = 360}));
  EXPECT_TRUE(repeats(kClassCache, {}, {.width = 640, .height = 360})) << "a class holds at any size";
}

TEST(PictureGates, TheGeometryIncludesTheOrientation) {
  const std::vector<std::uint8_t> pixels(64, 100);
  const std::vector<std::byte> upright = encode_jpeg({8, 8, 1, pixels.data()}, 85).value();
  // An APP1 segment whose one tag says "upside down".
  constexpr std::array<std::uint8_t, 36> kExif{0xff, 0xe1, 0, 34, 'E', 'x', 'i', 'f', 0, 0, 'M', 'M', 0, 42, 0, 0, 0, 8,
                                               0,    1,    1, 18, 0,   3,   0,   0,   0, 1, 0,   3,   0, 0,  0, 0, 0, 0};
  std::vector<std::byte> turned = upright;
  const auto segment = std::as_bytes(std::span(kExif));
  turned.insert(turned.begin() + 2, segment.begin(), segment.end());
  EXPECT_NE(picture_geometry(turned), picture_geometry(upright));
  EXPECT_EQ(picture_geometry(turned), look_at(turned).value().geometry);
  EXPECT_EQ(picture_geometry(segment), 0U);
}

TEST(PictureGates, ACacheOfBoxesHidesNoFigure) {
  PictureGates::Cache widest = kBoxCache;
  widest.distance = 64;
  EXPECT_FALSE(repeats(widest, {}, {.figure = kWalker}));
  EXPECT_FALSE(repeats(widest, {.figure = kWalker}, {}));
  EXPECT_TRUE(repeats(kBoxCache, {.noise = 3}, {.noise = 3, .seed = 1}));
}

TEST(PictureGates, PicturesWithoutStructureMatchOnlyThemselves) {
  const std::vector<Scene> scenes{{.ground = {0, 0, 0}, .relief = 0},
                                  {.ground = {255, 255, 255}, .relief = 0},
                                  {.ground = {255, 0, 0}, .relief = 0},
                                  {.ground = {76, 76, 76}, .relief = 0},
                                  {.ground = {0, 0, 0}, .relief = 0, .figure = Figure{0.4, 0, 0.1, 1, {255, 255, 255}}}};
  for (std::size_t a = 0; a < scenes.size(); ++a)
    for (std::size_t b = 0; b < scenes.size(); ++b)
      EXPECT_EQ(repeats(kClassCache, scenes[a], scenes[b]), a == b) << a << ", " << b;
  EXPECT_TRUE(repeats(kClassCache, {}, {.ground = {150, 150, 150}})) << "with structure, brightness does not count";
}

TEST(PictureGates, EitherMeasureOfAMotionFilterSendsAFrame) {
  EXPECT_TRUE(repeats(kByMean, {}, {.figure = kWalker}));
  PictureGates::Motion both = kByMean;
  both.cells = kMotionCellsDefault;
  EXPECT_FALSE(repeats(both, {}, {.figure = kWalker}));
  both.least = 0;
  EXPECT_FALSE(repeats(both, {}, {}));
}

}  // namespace
}  // namespace tideline
