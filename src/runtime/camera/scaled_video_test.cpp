// Tests: scaled video gives each image back at once, and gives an error, never an image, after a lost or damaged packet.
// Method: a square that moves over a gradient, through the real tideline-camera.
#include "runtime/camera/scaled_video.h"

#include <cmath>
#include <cstdlib>
#include <thread>
#include <vector>

#include <gtest/gtest.h>

#include "core/platform/files.h"

namespace tideline::camera {
namespace {

struct VideoEnds {
  std::vector<std::int64_t> shape{48, 64, 3};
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
  std::string packet(int step) { return encoder.encode(shape, image(step), 17).value().bytes; }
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
    for (int step = 0; step < 3; ++step) EXPECT_TRUE(ends.shows(ends.packet(step), step)) << shape[0] << " " << step;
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

}  // namespace
}  // namespace tideline::camera
