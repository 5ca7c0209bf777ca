// Goal: pictures that look the same have nearly the same hash, others have another one, and the difference is its formula.
// Method: made pictures, written as JPEG in several qualities and sizes.
#include "models/gates/picture_look.h"

#include <cmath>
#include <functional>

#include <gtest/gtest.h>

#include "core/image/encode.h"
#include "core/image/image.h"

namespace tideline {
namespace {

using Paint = std::function<double(double x, double y)>;  // 0 to 1 in both directions, and out of it

std::vector<std::byte> jpeg(std::uint32_t width, std::uint32_t height, int quality, const Paint& paint) {
  std::vector<std::uint8_t> pixels;
  for (std::uint32_t y = 0; y < height; ++y)
    for (std::uint32_t x = 0; x < width; ++x)
      pixels.push_back(
          static_cast<std::uint8_t>(std::lround(255 * std::clamp(paint((x + 0.5) / width, (y + 0.5) / height), 0.0, 1.0))));
  return encode_jpeg({width, height, 1, pixels.data()}, quality).value();
}

PictureLook look(const std::vector<std::byte>& file) { return look_at(file).value(); }

// Spots at places that the number decides.
Paint scene(int number) {
  return [number](double x, double y) {
    double value = 0.2;
    for (int spot = 0; spot < 6; ++spot) {
      const double at_x = std::fmod(0.13 + 0.37 * spot + 0.61 * number, 1.0);
      const double at_y = std::fmod(0.29 + 0.53 * spot * (number + 1), 1.0);
      value += 0.6 * std::exp(-40 * ((x - at_x) * (x - at_x) + (y - at_y) * (y - at_y)));
    }
    return value;
  };
}

TEST(PictureLook, TheSamePictureHasNearlyTheSameHash) {
  std::vector<std::uint64_t> others;
  for (int number = 0; number < 12; ++number) {
    const std::uint64_t hash = look(jpeg(128, 96, 90, scene(number))).hash;
    EXPECT_LE(distance(hash, look(jpeg(128, 96, 40, scene(number))).hash), 4u) << number;
    EXPECT_LE(distance(hash, look(jpeg(200, 150, 90, scene(number))).hash), 4u) << number;
    const auto brighter = [&](double x, double y) { return 0.1 + 0.9 * scene(number)(x, y); };
    EXPECT_LE(distance(hash, look(jpeg(128, 96, 90, brighter)).hash), 4u) << number;
    for (const std::uint64_t other : others) EXPECT_GT(distance(hash, other), 10u) << number;
    others.push_back(hash);
  }
}

TEST(PictureLook, TheDifferenceIsTheMeanOfSquares) {
  const auto flat = [](double grey) { return look(jpeg(64, 64, 100, [grey](double, double) { return grey; })); };
  EXPECT_EQ(difference(flat(0.5), flat(0.5)), 0);
  EXPECT_NEAR(difference(flat(0), flat(1)), 1, 1e-9);
  EXPECT_NEAR(difference(flat(0.25), flat(0.75)), 0.25, 0.005);
  // A quarter of the picture turns white.
  const PictureLook part = look(jpeg(64, 64, 100, [](double x, double y) { return x < 0.5 && y < 0.5 ? 1.0 : 0.0; }));
  EXPECT_NEAR(difference(flat(0), part), 0.25, 0.01);
}

TEST(PictureLook, WhatIsEmptyHasNoStructure) {
  const auto flat = [](double grey) { return look(jpeg(100, 80, 100, [grey](double, double) { return grey; })).hash; };
  EXPECT_EQ(flat(0.1), 0u);
  EXPECT_EQ(flat(0.1), flat(0.9));
}

TEST(PictureLook, WhatIsNoPictureIsAnError) {
  const std::vector<std::byte> nothing(100);
  EXPECT_FALSE(look_at(nothing));
  std::vector<std::byte> half = jpeg(64, 64, 90, scene(1));
  half.resize(half.size() / 2);
  EXPECT_FALSE(look_at(half));
}

}  // namespace
}  // namespace tideline
