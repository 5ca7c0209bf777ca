// The vectorised passes against their definition, one weighted sum at a time; and JPEGs decoded at a reduced size.
#include "core/image/resample.h"

#include <algorithm>
#include <cstdlib>
#include <random>

#include <gtest/gtest.h>

#include "core/image/encode.h"

namespace tideline::image {
namespace {

using Samples = std::vector<std::uint8_t>;

// `outer` blocks, in each of which the resampled axis has `size` positions of `inner` bytes.
Samples weighted_sums(const Samples& from, const Axis& axis, std::size_t outer, std::size_t size, std::size_t inner) {
  Samples out;
  for (std::size_t block = 0; block < outer; ++block)
    for (const Axis::Span& span : axis.spans)
      for (std::size_t i = 0; i < inner; ++i) {
        std::int64_t sum = kWeightOne / 2;
        for (std::size_t k = 0; k < span.count; ++k)
          sum += std::int64_t{axis.weights[span.weights + k]} * from.at((block * size + span.first + k) * inner + i);
        out.push_back(static_cast<std::uint8_t>(sum >> kWeightBits));
      }
  return out;
}

TEST(Resample, EveryVariantGivesTheBytesOfTheDefinition) {
  std::mt19937 random(1);
  const auto up_to = [&](std::uint32_t most) { return static_cast<std::uint32_t>(1 + random() % most); };
  for (int round = 0; round < 600; ++round) {
    const std::uint32_t width = up_to(70), height = up_to(30), channels = round % 2 == 0 ? 3 : 1;
    const std::uint32_t new_width = round % 5 == 0 ? width : up_to(50), new_height = round % 7 == 0 ? height : up_to(40);
    SCOPED_TRACE(testing::Message() << width << "x" << height << "x" << channels << " to " << new_width << "x" << new_height);
    Samples source(std::size_t{width} * height * channels);
    for (std::uint8_t& value : source) value = static_cast<std::uint8_t>(random());
    const Axis columns = make_axis(width, new_width, 0, 1.0 * width / new_width);
    const Axis rows = make_axis(height, new_height, 0, 1.0 * height / new_height);
    const Samples narrow = weighted_sums(source, columns, height, width, channels);
    const Samples expected = weighted_sums(narrow, rows, 1, height, std::size_t{new_width} * channels);
    for (const Instructions instructions : {Instructions::kBest, Instructions::kBase}) {
      Samples out(narrow.size());
      resample_horizontally({width, height, channels, source.data()}, columns, out.data(), instructions);
      ASSERT_EQ(out, narrow);
      out.resize(expected.size());
      resample_vertically({new_width, height, channels, narrow.data()}, rows, out.data(), instructions);
      ASSERT_EQ(out, expected);
    }
    const Image whole = resize_image({width, height, channels, source.data()}, new_width, new_height, Fit::kStretch).value();
    ASSERT_TRUE(std::equal(expected.begin(), expected.end(), whole.view().pixels));
  }
}

TEST(ReducedDecoding, TakesTheLargestAllowedDivisorOfBothSides) {
  struct Case {
    std::uint32_t width, height, allowed, divisor;
  };
  for (const Case& one :
       {Case{128, 64, 100, 8}, {128, 64, 7, 4}, {128, 64, 1, 1}, {128, 64, 0, 1}, {128, 66, 8, 2}, {127, 64, 8, 1}}) {
    Samples ramp;
    for (std::uint32_t y = 0; y < one.height; ++y)
      for (std::uint32_t x = 0; x < one.width; ++x) ramp.insert(ramp.end(), 3, static_cast<std::uint8_t>(x + y));
    const auto file = encode_jpeg({one.width, one.height, 3, ramp.data()}, 95).value();
    const Image reduced = decode_image(file, PixelOrder::kRgb, one.allowed).value();
    ASSERT_EQ(reduced.width, one.width / one.divisor);
    ASSERT_EQ(reduced.height, one.height / one.divisor);
    // Each pixel is the mean of the block that it replaces.
    for (std::uint32_t y = 0; y < reduced.height; ++y)
      for (std::uint32_t x = 0; x < reduced.width; ++x)
        ASSERT_NEAR(reduced.view().pixels[std::size_t{y * reduced.width + x} * 3], (x + y + 1) * one.divisor - 1.0, 2);
  }
}

}  // namespace
}  // namespace tideline::image
