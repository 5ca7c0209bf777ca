#include "control/watch/detector_size.h"

#include <gtest/gtest.h>

namespace tideline::watch {
namespace {

TEST(DetectorSizes, TheInputHoldsTheWholeFrame) {
  EXPECT_EQ(size_for_frame({1920, 1080}, 640), (DetectorSize{640, 384}));
  EXPECT_EQ(size_for_frame({1080, 1920}, 320), (DetectorSize{192, 320}));
  EXPECT_EQ(size_for_frame({320, 240}, 640), (DetectorSize{640, 480}));
  EXPECT_EQ(size_for_frame({60'000, 1}, 640), (DetectorSize{640, 32}));
}

TEST(DetectorSizes, TheLargestThatRunsInHalfASecondIsChosen) {
  const auto chosen = [](double ms) { return size_for_speed({1920, 1080}, {640, 384}, Millis(ms)); };
  EXPECT_EQ(chosen(499), (DetectorSize{640, 384}));
  EXPECT_EQ(chosen(501), (DetectorSize{608, 352}));
  EXPECT_EQ(chosen(900), (DetectorSize{448, 256}));
  EXPECT_EQ(chosen(60'000), (DetectorSize{320, 192}));
}

TEST(DetectorSizes, FramesThatOverlapGetOneCoreEach) {
  const auto run = [](double lone, double busy, int workers) {
    return run_for_visits(Millis(lone), Millis(busy), workers, Millis(200)).count();
  };
  EXPECT_DOUBLE_EQ(run(190, 1500, 8), 190);
  EXPECT_DOUBLE_EQ(run(490, 900, 2), 600);
  EXPECT_DOUBLE_EQ(run(450, 1500, 4), 750);
  EXPECT_DOUBLE_EQ(run(1500, 1500, 1), 1500);
}

TEST(DetectorSizes, OnlyMultiplesOfTheStrideAreAccepted) {
  EXPECT_EQ(parse_detector_size("416").value(), (DetectorSize{416, 0}));
  EXPECT_EQ(parse_detector_size("192x640").value(), (DetectorSize{192, 640}));
  for (const char* text : {"", "x", "640x", "640x0", "640x360", "288", "672", "-640", "640x384x32", "4294967936"})
    EXPECT_FALSE(parse_detector_size(text)) << text;
}

}  // namespace
}  // namespace tideline::watch
