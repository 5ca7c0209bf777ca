// Tests: scaled video gives each image back at once, and gives an error, never an image, after a lost or damaged packet.
// Method: a square that moves over a gradient, through the real tideline-camera.
#include "runtime/camera/scaled_video.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <random>
#include <thread>
#include <vector>

#include <gtest/gtest.h>

#include "core/platform/files.h"

namespace tideline::camera {
namespace {

struct VideoEnds {
  std::vector<std::int64_t> shape{48, 64, 3};
  std::uint8_t quality = 17;
  ScaledVideo encoder, decoder;

  std::string image(std::int64_t step) const {
    const auto sides = std::span(shape).last(3);
    std::string pixels;
    for (std::int64_t y = 0; y < sides[0] * (shape.size() == 4 ? shape[0] : 1); ++y)
      for (std::int64_t x = 0; x < sides[1]; ++x)
        for (std::int64_t c = 0; c < sides[2]; ++c)
          pixels += static_cast<char>(x / 8 == step && y < 24 ? 220 + 10 * c : x + y + 10 * c);
    return pixels;
  }
  std::string packet(int step) { return encoder.encode(shape, image(step), quality).value().bytes; }
  bool shows(const std::string& sent, int step) {
    const std::string wanted = image(step), found = decoder.decode(shape, sent).value().bytes;
    double sum = 0;
    for (std::size_t i = 0; i < wanted.size(); ++i)
      sum += std::abs(static_cast<unsigned char>(wanted[i]) - static_cast<unsigned char>(found[i]));
    return sum < 2 * static_cast<double>(wanted.size());
  }
};

TEST(ScaledVideo, EachPacketShowsItsOwnImageAtAnyShape) {
  VideoEnds ends;
  for (const std::vector<std::int64_t>& shape :
       {std::vector<std::int64_t>{48, 64, 3}, {33, 45, 3}, {31, 40, 1}, {2, 32, 32, 3}}) {
    ends.shape = shape;
    for (const std::uint8_t quality : {std::uint8_t{17}, quantised_video(17).quality}) {
      ends.quality = quality;
      for (int step = 0; step < 3; ++step) EXPECT_TRUE(ends.shows(ends.packet(step), step)) << shape[0] << " " << step;
    }
  }
}

TEST(ScaledVideo, StoredPacketsOfVersion1AreDecoded) {
  const char* const source = std::getenv("TIDELINE_SOURCE_DIR");
  ASSERT_NE(source, nullptr) << "run by ctest";
  VideoEnds ends;
  for (const int step : {0, 1}) {
    const std::string file = std::string(source) + "/tests/stored/video-packets-1/" + std::to_string(step) + ".tlv";
    EXPECT_TRUE(ends.shows(read_file(file, 1 << 20).value(), step));
  }
}

TEST(ScaledVideo, NothingIsDecodedBetweenALossAndTheNextKeyFrame) {
  VideoEnds ends;
  // The children outlive the thread that first used them.
  std::thread([&] { EXPECT_TRUE(ends.shows(ends.packet(0), 0)); }).join();
  const std::string first = ends.packet(1);
  EXPECT_TRUE(ends.shows(first, 1));
  EXPECT_FALSE(ends.decoder.decode(ends.shape, first)) << "repeated";
  ends.packet(2);
  EXPECT_FALSE(ends.decoder.decode(ends.shape, ends.packet(3))) << "after a gap";
  ends.encoder.restart();
  EXPECT_TRUE(ends.shows(ends.packet(4), 4));
  EXPECT_FALSE(ends.decoder.decode(ends.shape, first)) << "the right number of an earlier run";
  EXPECT_TRUE(ends.shows(ends.packet(5), 5));
  ends.encoder.restart();
  const std::string key = ends.packet(6);
  EXPECT_FALSE(ends.decoder.decode(std::vector<std::int64_t>{32, 32, 3}, key));
  EXPECT_FALSE(ends.decoder.decode(ends.shape, key.substr(0, key.size() - 60)));
  EXPECT_FALSE(ends.decoder.decode(ends.shape, ends.packet(7)));
}

TEST(ScaledVideo, EachQuantiserHasAName) {
  for (std::uint8_t quantiser = kQuantiserMin; quantiser <= kQuantiserMax; ++quantiser) {
    const std::string name = "h264:qp" + std::to_string(quantiser);
    const Codec codec = find_hop_codec(name).value();
    EXPECT_EQ(quantiser_of(codec), quantiser);
    EXPECT_EQ(name_of(codec), name);
    EXPECT_EQ(name_of(as_received(codec)), "h264:" + std::to_string(quantiser));
  }
  for (const char* const name : {"h264:qp9", "h264:qp52", "h264:qp", "h264:qp032", "h264:96"})
    EXPECT_FALSE(find_hop_codec(name)) << name;
}

// A grey texture, which a coarse quantiser blurs. The image has as many macroblocks as the first sharpening has frames.
class QuantisedVideo : public testing::Test {
 protected:
  static constexpr std::size_t kWidth = 128, kHeight = 96;
  // Mean errors in grey levels.
  static constexpr double kSharpMax = 3.5, kCoarseMin = 6;
  static constexpr int kLongRest = 700;

  static std::string texture(unsigned seed) {
    std::mt19937 random(seed);
    std::string pixels(kWidth * kHeight, '\0');
    for (char& pixel : pixels) pixel = static_cast<char>(60 + random() % 100);
    return pixels;
  }
  // Sends the image so many times, and returns the size of the largest packet.
  std::size_t send(const std::string& image, std::size_t times = 1, std::uint8_t quantiser = 38) {
    const std::vector<std::int64_t> shape{kHeight, kWidth, 1};
    std::size_t largest = 0;
    std::string shown;
    for (std::size_t i = 0; i < times; ++i) {
      packet_ = encoder_.encode(shape, image, quantised_video(quantiser).quality).value().bytes;
      largest = std::max(largest, packet_.size());
      shown = decoder_.decode(shape, packet_).value().bytes;
    }
    error_ = 0;
    for (std::size_t i = 0; i < image.size(); ++i)
      error_ += std::abs(static_cast<unsigned char>(image[i]) - static_cast<unsigned char>(shown[i]));
    error_ /= static_cast<double>(image.size());
    return largest;
  }

  ScaledVideo encoder_, decoder_;
  std::string packet_;
  double error_ = 0;
};

TEST_F(QuantisedVideo, SmallFramesSharpenTheKeyFrameAndThenNothingIsSent) {
  const std::size_t key = send(texture(1));
  EXPECT_GT(error_, kCoarseMin);
  EXPECT_LT(send(texture(1), kSharpeningFrames), key / 4);
  EXPECT_LT(error_, kSharpMax);
  EXPECT_LT(send(texture(1), 20), 40U);
  EXPECT_LT(error_, kSharpMax);
}

TEST_F(QuantisedVideo, NoiseIsNotSent) {
  send(texture(1), kSharpeningFrames + 1);
  std::mt19937 random(2);
  for (int frame = 0; frame < 40; ++frame) {
    std::string noisy = texture(1);
    for (char& pixel : noisy) pixel = static_cast<char>(static_cast<unsigned char>(pixel) + random() % 11 - 5);
    EXPECT_LT(send(noisy), 60U) << frame;
  }
}

TEST_F(QuantisedVideo, ANewViewIsSharpenedAndSoIsAnUncoveredOne) {
  send(texture(1), kLongRest);
  const std::string flat(kWidth * kHeight, '\xff');
  std::string darker = texture(2);
  for (char& pixel : darker) pixel = static_cast<char>(static_cast<unsigned char>(pixel) - 40);
  for (const bool is_uncovered : {false, true}) {
    if (is_uncovered) send(flat, 2);
    send(darker, 5);
    EXPECT_GT(error_, kCoarseMin) << is_uncovered;
    send(darker, 2 * kSharpeningFrames);
    EXPECT_LT(error_, kSharpMax) << is_uncovered;
    send(darker, kLongRest);
  }
}

TEST_F(QuantisedVideo, InFogTheErrorStaysInProportionToTheContrast) {
  // Squares of 4 x 4 pixels under a letterbox's padding, whose edge lies within a macroblock and has a contrast of its own.
  const auto scene = [](unsigned seed, int contrast_part) {
    const std::string levels = texture(seed);
    std::string pixels(kWidth * kHeight, '\x14');
    for (std::size_t y = 24; y < kHeight; ++y)
      for (std::size_t x = 0; x < kWidth; ++x) {
        const int level = static_cast<unsigned char>(levels[y / 4 * kWidth + x / 4]) - 110;
        pixels[y * kWidth + x] = static_cast<char>(170 + level * 6 / 10 / contrast_part);
      }
    return pixels;
  };
  send(scene(1, 1), 1, 42);
  const double clear = error_;
  for (const int part : {2, 4, 6}) {
    send(scene(static_cast<unsigned>(part), part), 1, 42);
    EXPECT_LT(error_ * part, 1.2 * clear) << part;
  }
}

TEST_F(QuantisedVideo, TheQuantiserChangesWithoutAKeyFrame) {
  send(texture(1), kSharpeningFrames + 1);
  // A key frame would be large, and would lose the sharp background.
  EXPECT_LT(send(texture(1), 1, 44), 40U);
  EXPECT_LT(error_, kSharpMax);
  const std::size_t fine = send(texture(2), 1, 26), coarse = send(texture(3), 1, 38);
  EXPECT_LT(3 * coarse, 2 * fine);
  EXPECT_GT(3 * send(texture(4), 1, 26), 2 * fine);
}

}  // namespace
}  // namespace tideline::camera
