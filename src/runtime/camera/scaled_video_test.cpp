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

// Grey scenes with as many macroblocks as a sharpening has frames.
class QuantisedVideo : public testing::Test {
 protected:
  static constexpr std::size_t kWidth = 128, kHeight = 96;
  static constexpr std::size_t kEmptyPacketMax = 40;

  // Squares of 4 x 4 pixels with a fine grain.
  static std::string texture(unsigned seed, int contrast = 120) {
    std::mt19937 random(seed);
    std::vector<int> squares(kWidth * kHeight);
    for (int& square : squares) square = static_cast<int>(random() % 100);
    std::string pixels;
    for (std::size_t i = 0; i < squares.size(); ++i)
      pixels += static_cast<char>(60 + (squares[i / kWidth / 4 * kWidth + i % kWidth / 4] + squares[i] / 3) * contrast / 100);
    return pixels;
  }
  static std::string with_white_square(std::string image, std::size_t left, std::size_t side) {
    for (std::size_t y = 40; y < 40 + side; ++y) image.replace(y * kWidth + left, side, side, '\xff');
    return image;
  }
  // Sends the image so many times, and returns the size of the largest packet.
  std::size_t send(const std::string& image, std::size_t times = 1, std::uint8_t quantiser = 38) {
    const std::vector<std::int64_t> shape{kHeight, kWidth, 1};
    std::size_t largest = 0;
    for (std::size_t i = 0; i < times; ++i) {
      const std::string packet = encoder_.encode(shape, image, quantised_video(quantiser).quality).value().bytes;
      largest = std::max(largest, packet.size());
      shown_ = decoder_.decode(shape, packet).value().bytes;
    }
    sent_ = image;
    return largest;
  }
  // The mean of these rows, in grey levels.
  double error(std::size_t top = 0, std::size_t rows = kHeight) const {
    double sum = 0;
    for (std::size_t i = top * kWidth; i < (top + rows) * kWidth; ++i)
      sum += std::abs(static_cast<unsigned char>(sent_[i]) - static_cast<unsigned char>(shown_[i]));
    return sum / static_cast<double>(rows * kWidth);
  }
  bool shows_square(std::size_t left) const { return static_cast<unsigned char>(shown_[41 * kWidth + left + 1]) > 200; }

  ScaledVideo encoder_, decoder_;
  std::string sent_, shown_;
};

TEST_F(QuantisedVideo, SmallFramesSharpenEachViewAndThenNothingIsSent) {
  for (const unsigned view : {1U, 2U}) {
    const std::size_t first = send(texture(view));
    const double coarse = error();
    EXPECT_LT(send(texture(view), 2 * kSharpeningFrames), first / 4);
    EXPECT_LT(send(texture(view), 20), kEmptyPacketMax);
    EXPECT_LT(error(), 0.7 * coarse);
  }
}

TEST_F(QuantisedVideo, NoiseIsNotSent) {
  send(texture(1, 20), kSharpeningFrames + 1);
  std::mt19937 random(2);
  for (unsigned amplitude = 1; amplitude < 25; ++amplitude) {
    std::string noisy = texture(1, 20);
    for (char& pixel : noisy)
      pixel = static_cast<char>(static_cast<unsigned char>(pixel) + random() % (2 * amplitude + 1) - amplitude);
    EXPECT_LT(send(noisy), kEmptyPacketMax) << amplitude;
  }
}

TEST_F(QuantisedVideo, AnObjectArrivesAtOnceAndASpeckOnlyIfItStays) {
  const std::string ground = texture(1, 20);
  send(ground, kSharpeningFrames + 1);
  for (const std::size_t left : {8U, 40U, 24U}) EXPECT_LT(send(with_white_square(ground, left, 4)), kEmptyPacketMax);
  send(with_white_square(ground, 24, 4));
  EXPECT_TRUE(shows_square(24));
  send(with_white_square(ground, 80, 12));
  EXPECT_TRUE(shows_square(80));
}

TEST_F(QuantisedVideo, ASlowChangeOfLightArrives) {
  std::string image = texture(1, 20);
  for (int step = 0; step < 50; ++step) {
    for (char& pixel : image) --pixel;
    send(image, 3);
    EXPECT_LT(error(), 6) << step;
  }
}

TEST_F(QuantisedVideo, InAFogBankTheErrorStaysInProportionToTheContrast) {
  send(std::string(kWidth * kHeight, '\0'));
  const std::size_t half = kWidth * kHeight / 2;
  send(texture(1).substr(0, half) + texture(1, 30).substr(half));
  EXPECT_LT(3 * error(80, 16), error(0, 16));
}

TEST_F(QuantisedVideo, TheQuantiserChangesWithoutAKeyFrameAndReachesWhatRests) {
  const std::size_t key = send(texture(1), kSharpeningFrames + 1);
  const double before = error();
  EXPECT_LT(send(texture(1), 1, 44), kEmptyPacketMax);
  EXPECT_LT(send(texture(1), kSharpeningFrames, 20), key / 4);
  EXPECT_LT(error(), 0.7 * before);
  const std::size_t fine = send(texture(2), 1, 26), coarse = send(texture(3), 1, 38);
  EXPECT_LT(3 * coarse, 2 * fine);
}

TEST(ScaledVideo, AChangeOfColourAloneArrives) {
  VideoEnds ends;
  for (const char* const colour : {"\x64\x64\x64", "\x7f\x56\x64"}) {
    std::string image;
    while (image.size() < ends.image(0).size()) image += colour;
    const std::string packet = ends.encoder.encode(ends.shape, image, quantised_video(30).quality).value().bytes;
    EXPECT_NEAR(static_cast<unsigned char>(ends.decoder.decode(ends.shape, packet).value().bytes[0]), colour[0], 4);
  }
}

}  // namespace
}  // namespace tideline::camera
