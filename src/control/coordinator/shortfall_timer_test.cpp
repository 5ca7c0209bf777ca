#include "control/coordinator/shortfall_timer.h"

#include <gtest/gtest.h>

namespace tideline::fleet {
namespace {

class Shortfalls : public testing::Test {
 protected:
  void pass(int seconds, bool is_short) {
    for (int i = 0; i < seconds; ++i) timer_.update(now_ += Millis(1000), {is_short, Millis(5000)});
  }
  ShortfallTimer timer_;
  Millis now_{0};
};

TEST_F(Shortfalls, FadesDoNotAddUpAcrossAPause) {
  for (int fade = 0; fade < 20; ++fade) {
    pass(8, true);
    EXPECT_FALSE(timer_.is_urgent());
    pass(11, false);
  }
}

TEST_F(Shortfalls, OnlyTheTimeOfTheShortfallCounts) {
  for (int blip = 0; blip < 20; ++blip) {
    pass(8, false);
    pass(2, true);
  }
  EXPECT_TRUE(timer_.is_urgent());
  EXPECT_FALSE(timer_.is_lasting());
  pass(41, true);
  EXPECT_TRUE(timer_.is_lasting());
}

TEST_F(Shortfalls, ATaskThatStaysLateIsMovedOnceAMinute) {
  int plans = 0;
  for (int second = 0; second < 600; ++second) {
    pass(1, true);
    if (!timer_.is_urgent()) continue;
    ++plans;
    timer_.note_new_plan();
  }
  EXPECT_EQ(plans, 10);
  pass(600, false);
  pass(11, true);
  EXPECT_TRUE(timer_.is_urgent());
}

}  // namespace
}  // namespace tideline::fleet
