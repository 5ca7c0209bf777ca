// Goal: a scaled frame lands in the model's input where the camera's own frame would, so boxes map back to the camera.
#include "runtime/camera/frame_scale.h"

#include <algorithm>
#include <random>
#include <vector>

#include <gtest/gtest.h>

#include "core/image/stored_png.h"
#include "models/input/input_steps.h"
#include "runtime/camera/camera_link.h"
#include "runtime/camera/picture_head.h"

namespace tideline::camera {
namespace {

using Size = InputSection::Size;

InputSection section_of(std::uint32_t width, std::uint32_t height, ResizeMode resize) {
  InputSection section;
  section.width = width;
  section.height = height;
  section.resize = resize;
  return section;
}

TEST(FrameScale, IsTheSmallestThatFillsTheInput) {
  EXPECT_EQ(scaled_size(section_of(320, 320, ResizeMode::kLetterbox), {1920, 1080}), (Size{320, 180}));
  EXPECT_EQ(scaled_size(section_of(300, 300, ResizeMode::kStretch), {1920, 1080}), (Size{300, 300}));
  EXPECT_EQ(scaled_size(section_of(224, 224, ResizeMode::kCrop), {1080, 1920}), (Size{224, 398}));
  EXPECT_EQ(scaled_size(section_of(640, 640, ResizeMode::kLetterbox), {320, 240}), (Size{320, 240}));
}

TEST(FrameScale, KeepsThePlacementOfAnyFrame) {
  std::mt19937 random(1);
  const auto side = [&](std::uint32_t max) { return static_cast<std::uint32_t>(1 + random() % max); };
  for (int i = 0; i < 5000; ++i) {
    SCOPED_TRACE(i);
    InputSection section = section_of(side(700), side(700), static_cast<ResizeMode>(i % 3));
    if (i % 4 == 0) section.follow = {.shortest = side(640), .multiple = 32, .longest = 640};
    const Size frame{side(4000), side(4000)};
    const Size size = scaled_size(*parse_input_section_json(scale_of(section)), frame);
    ASSERT_TRUE(size.width <= frame.width && size.height <= frame.height);
    ASSERT_EQ(section.size_for(size.width, size.height), section.size_for(frame.width, frame.height));
    const PictureFrame wanted = picture_frame(section, frame.width, frame.height);
    const PictureFrame found = picture_frame(section, size.width, size.height);
    ASSERT_NEAR(found.offset_x, wanted.offset_x, 0.26);
    ASSERT_NEAR(found.offset_y, wanted.offset_y, 0.26);
    ASSERT_LE(scale_of(section).size(), kScaleBytesMax / 2);
  }
}

TEST(FrameScale, PixelsSurviveTheHandOverAndShrinkForALink) {
  std::vector<std::uint8_t> pixels(std::size_t{67} * 45 * 3);
  for (std::size_t i = 0; i < pixels.size(); ++i) pixels[i] = static_cast<std::uint8_t>(i / 40);
  const std::string png = *encode_stored_png({67, 45, 3, pixels.data()});
  const auto image = decode_image(std::as_bytes(std::span(png)), PixelOrder::kRgb);
  ASSERT_TRUE(image) << image.error().message;
  EXPECT_TRUE(std::ranges::equal(image->pixels.span(), std::as_bytes(std::span(pixels))));
  const std::string jpeg = *jpeg_of_scaled(png, picture_head(670, 450));
  EXPECT_EQ(image_info(std::as_bytes(std::span(jpeg)))->width, 67U);
  EXPECT_LT(jpeg.size(), png.size() / 4);
  EXPECT_FALSE(is_picture_head(jpeg));
  EXPECT_TRUE(is_picture_head(picture_head(jpeg)));
  EXPECT_FALSE(encode_stored_png({30'000, 1, 3, nullptr}));
}

TEST(FrameScale, ADemandAboveTheLimitsGetsWholeFrames) {
  FrameDemand demand{.scales = std::vector<std::string>(kScalesMax, "{}"), .whole = false};
  EXPECT_EQ(*parse_demand(demand_text(demand)), demand);
  demand.scales.emplace_back("{}");
  EXPECT_TRUE(parse_demand(demand_text(demand))->whole);
  EXPECT_EQ(*parse_demand(demand_text(demand_for("a\nb", false))), FrameDemand{});
  for (const char* text : {"", "2", "1x"}) EXPECT_FALSE(parse_demand(text)) << text;
}

}  // namespace
}  // namespace tideline::camera
