// Goal: what is found in a picture can be seen and read on it, and nothing that an answer says can write beside it. Method: marks
// on a plain picture, looked at pixel by pixel.
#include "core/image/draw.h"

#include <cmath>
#include <limits>

#include <gtest/gtest.h>

#include "core/image/letters.h"

namespace tideline {
namespace {

Image plain(std::uint32_t width, std::uint32_t height) {
  Image image{width, height, 3, Buffer(std::size_t{3} * width * height)};
  std::fill(image.pixels.data(), image.pixels.data() + image.pixels.size(), std::byte{128});
  return image;
}

bool is_plain(const Image& image, std::uint32_t x, std::uint32_t y) {
  const std::uint8_t* const pixel = image.view().pixels + 3 * (std::size_t{y} * image.width + x);
  return pixel[0] == 128 && pixel[1] == 128 && pixel[2] == 128;
}

TEST(DrawMarks, FramesWhatWasFoundAndLeavesTheRest) {
  Image image = plain(320, 240);
  draw_marks(image,
             std::vector<PictureMark>{{.corners = {{100, 80}, {200, 80}, {200, 180}, {100, 180}}, .text = "", .kind = "a"}});
  for (const std::uint32_t x : {100U, 150U, 199U})
    for (const std::uint32_t y : {80U, 179U}) EXPECT_FALSE(is_plain(image, x, y)) << x << "," << y;
  EXPECT_FALSE(is_plain(image, 100, 130));
  EXPECT_TRUE(is_plain(image, 150, 130));
  EXPECT_TRUE(is_plain(image, 20, 20));
}

TEST(DrawMarks, WritesTheNameAboveTheFrame) {
  Image image = plain(320, 240);
  draw_marks(image, std::vector<PictureMark>{
                        {.corners = {{100, 80}, {200, 80}, {200, 180}, {100, 180}}, .text = "person", .kind = "a"}});
  std::size_t white = 0;
  for (std::uint32_t y = 60; y < 80; ++y)
    for (std::uint32_t x = 100; x < 200; ++x) white += image.view().pixels[3 * (std::size_t{y} * 320 + x)] == 255 ? 1 : 0;
  EXPECT_GT(white, 50U);
}

TEST(DrawMarks, StaysInThePicture) {
  constexpr double kFar = 1e300, kNone = std::numeric_limits<double>::quiet_NaN();
  const std::string endless(100'000, 'w');
  const std::vector<PictureMark> marks{{.corners = {{-kFar, -kFar}, {kFar, -kFar}, {kFar, kFar}}, .text = endless, .kind = "a"},
                                       {.corners = {{kNone, 3}, {4, 5}}, .text = "b", .kind = "b"},
                                       {.corners = {{1, 1}}, .text = "\xff\xfe", .kind = "c"},
                                       {.corners = {}, .text = endless, .kind = "d"}};
  for (const std::uint32_t side : {1U, 2U, 15U, 300U}) {
    Image image = plain(side, 301 - side);
    draw_marks(image, marks);
    // Far corners are moved to the picture's own: the triangle runs along the top and right edges.
    EXPECT_FALSE(is_plain(image, 0, 0)) << side;
    EXPECT_FALSE(is_plain(image, side - 1, 300 - side)) << side;
  }
  Image square = plain(300, 300);
  draw_marks(square, marks);
  for (std::uint32_t y = 100; y < 300; ++y) EXPECT_TRUE(is_plain(square, 0, y)) << "the right edge wraps into row " << y;
  Image untouched = plain(20, 20);
  draw_marks(untouched, std::span(marks).subspan(1, 1));
  for (std::uint32_t at = 0; at < 400; ++at) EXPECT_TRUE(is_plain(untouched, at % 20, at / 20)) << "a corner is no number";
}

TEST(Letters, ReadInEveryAlphabetThatTheFontHas) {
  const image::Lettering latin = image::letter("Person", 20, 500);
  EXPECT_EQ(latin.height, 20U);
  EXPECT_GT(latin.width, 30U);
  EXPECT_NE(image::letter("I", 20, 500).shades, image::letter("l.", 20, 500).shades);
  EXPECT_NE(image::letter("T\xc3\xbcr", 20, 500).shades, image::letter("Tur", 20, 500).shades);
  EXPECT_NE(image::letter("\xd0\xb4\xd0\xb0", 20, 500).shades, image::letter("\xd0\xbd\xd0\xb0", 20, 500).shades);
  EXPECT_LE(image::letter("a long name", 20, 50).width, 50U);
}

}  // namespace
}  // namespace tideline
