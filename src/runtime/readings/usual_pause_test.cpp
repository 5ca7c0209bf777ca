#include "runtime/readings/usual_pause.h"

#include <gtest/gtest.h>

namespace tideline {
namespace {

bool is_usual_at(int second, std::initializer_list<int> readings) {
  UsualPause pause;
  for (const int each : readings) pause.hear(SteadyTime(std::chrono::seconds(each)));
  return pause.covers(SteadyTime(std::chrono::seconds(second)));
}

TEST(UsualPause, IsLearnedFromSlowSensorsAndNotFromAnOutage) {
  EXPECT_TRUE(is_usual_at(185, {0, 6, 12, 60, 66, 72, 120, 126, 132}));
  EXPECT_FALSE(is_usual_at(241, {0, 60, 120}));
  EXPECT_FALSE(is_usual_at(3611, {0, 1, 2, 3600}));
  EXPECT_FALSE(is_usual_at(0, {}));
}

}  // namespace
}  // namespace tideline
