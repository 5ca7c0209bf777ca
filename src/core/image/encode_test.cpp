// Goal: a part of a picture is what lies there, whichever way it is turned, and survives being written. Method: a picture whose
// colours say where they are.
#include <cmath>
#include <limits>

#include <gtest/gtest.h>

#include "core/image/encode.h"

namespace tideline {
namespace {

// Red grows to the right, green downwards, both by 4 a pixel.
Image gradient() {
  Image image{60, 40, 3, Buffer(std::size_t{60} * 40 * 3)};
  auto* pixel = reinterpret_cast<std::uint8_t*>(image.pixels.data());
  for (std::uint32_t y = 0; y < 40; ++y)
    for (std::uint32_t x = 0; x < 60; ++x) {
      *pixel++ = static_cast<std::uint8_t>(4 * x);
      *pixel++ = static_cast<std::uint8_t>(4 * y);
      *pixel++ = 7;
    }
  return image;
}

TEST(CutOut, IsWhatLiesBetweenTheCorners) {
  const Image image = gradient();
  const auto upright = cut_out(image.view(), {10, 5, 30, 5, 30, 15, 10, 15});
  ASSERT_TRUE(upright);
  EXPECT_EQ(upright->width, 20U);
  EXPECT_EQ(upright->height, 10U);
  EXPECT_EQ(upright->view().pixels[0], 40);
  EXPECT_EQ(upright->view().pixels[1], 20);
  // A quarter turn: what was on the left is on top.
  const auto turned = cut_out(image.view(), {30, 5, 30, 15, 10, 15, 10, 5});
  ASSERT_TRUE(turned);
  EXPECT_EQ(turned->width, 10U);
  EXPECT_EQ(turned->height, 20U);
  EXPECT_EQ(turned->view().pixels[0], 4 * 29);
  EXPECT_EQ(turned->view().pixels[1], 20);
}

TEST(CutOut, RefusesWhatHasNoSizeAndStaysInside) {
  const Image image = gradient();
  EXPECT_FALSE(cut_out(image.view(), {10, 5, 10, 5, 10, 15, 10, 15}));
  EXPECT_FALSE(cut_out(image.view(), {std::numeric_limits<double>::quiet_NaN(), 5, 30, 5, 30, 15, 10, 15}));
  EXPECT_FALSE(cut_out(image.view(), {0, 0, 1e9, 0, 1e9, 10, 0, 10}));
  const auto outside = cut_out(image.view(), {-20, -20, 0, -20, 0, 0, -20, 0});
  ASSERT_TRUE(outside);
  EXPECT_EQ(outside->view().pixels[0], 0);
}

TEST(EncodeJpeg, ComesBack) {
  const Image image = gradient();
  const auto file = encode_jpeg(image.view(), 95);
  ASSERT_TRUE(file);
  const auto again = decode_image(*file, PixelOrder::kRgb);
  ASSERT_TRUE(again);
  ASSERT_EQ(again->width, 60U);
  double error = 0;
  for (std::size_t i = 0; i < image.pixels.size(); ++i)
    error += std::abs(int{image.view().pixels[i]} - int{again->view().pixels[i]});
  EXPECT_LT(error / static_cast<double>(image.pixels.size()), 3);
}

}  // namespace
}  // namespace tideline
