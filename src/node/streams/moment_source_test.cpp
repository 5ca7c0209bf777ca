// Goal: a stream of a group asks for another moment at each interval, and catches up with none that it has missed.
#include "node/streams/moment_source.h"

#include <gtest/gtest.h>

#include "runtime/camera/camera_moment.h"

namespace tideline::streams {
namespace {

using std::chrono::milliseconds;

TEST(MomentSourceTest, EachMomentIsAnotherAndInItsTime) {
  constexpr milliseconds kInterval{40};
  const SteadyTime began = std::chrono::steady_clock::now();
  MomentSource source("door", milliseconds(500), kInterval);
  std::uint64_t last = 0;
  for (int i = 0; i < 4; ++i) {
    const auto frame = source.wait(deadline_in(std::chrono::seconds(60)), {});
    ASSERT_TRUE(frame);
    const auto moment = camera::parse_camera_moment(frame->bytes);
    ASSERT_TRUE(moment) << moment.error().message;
    EXPECT_EQ(moment->camera, "door");
    EXPECT_EQ(moment->age_max, milliseconds(500));
    if (i > 0) {
      EXPECT_EQ(moment->number, last + 1);
    }
    last = moment->number;
  }
  EXPECT_GE(std::chrono::steady_clock::now() - began, 3 * kInterval);
  EXPECT_EQ(source.state().frames, 4U);
  // Nobody has waited for some: the next one comes at once, and the one behind it an interval later.
  std::this_thread::sleep_for(5 * kInterval);
  const SteadyTime resumed = std::chrono::steady_clock::now();
  EXPECT_TRUE(source.wait(deadline_in(milliseconds(0)), {}));
  EXPECT_TRUE(source.wait(deadline_in(std::chrono::seconds(60)), {}));
  EXPECT_GE(std::chrono::steady_clock::now() - resumed, kInterval);
}

TEST(MomentSourceTest, WaitingEndsWithTheStream) {
  MomentSource source("door", milliseconds(500), std::chrono::hours(1));
  EXPECT_TRUE(source.wait(deadline_in(std::chrono::seconds(60)), {}));
  EXPECT_FALSE(source.wait(deadline_in(milliseconds(0)), {}));
  const CancelToken cancel;
  cancel.cancel();
  EXPECT_FALSE(source.wait(deadline_in(std::chrono::seconds(60)), cancel));
}

}  // namespace
}  // namespace tideline::streams
