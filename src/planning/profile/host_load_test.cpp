// Goal: only a wall-clock profile that is much slower than its short one counts as distorted.
#include "planning/profile/host_load.h"

#include <gtest/gtest.h>

namespace tideline {
namespace {

Profile timed_profile(double whole_ms, int threads, std::string_view engine) {
  Profile profile;
  profile.whole = Millis(whole_ms);
  profile.threads = threads;
  profile.engine = engine;
  return profile;
}

TEST(HostLoad, DistortsOnlyProfilesThatAreTimedByWallClock) {
  const std::string cpu = "ONNX Runtime 1.30.0";
  const std::string accelerator = engine_text("OpenVINO 2026.5.1", {.kind = Device::Kind::kOpenVino, .unit = "GPU"}, "Arc");
  const Profile brief = timed_profile(30, 1, cpu);
  EXPECT_TRUE(is_distorted_by_load(timed_profile(242, 1, accelerator), brief));
  EXPECT_TRUE(is_distorted_by_load(timed_profile(45, 2, cpu), brief));
  EXPECT_FALSE(is_distorted_by_load(timed_profile(242, 1, cpu), brief));
  EXPECT_FALSE(is_distorted_by_load(timed_profile(36, 2, cpu), brief));
  EXPECT_FALSE(is_distorted_by_load(timed_profile(10, 1, accelerator), brief));
  EXPECT_FALSE(is_distorted_by_load(timed_profile(0.3, 2, cpu), timed_profile(0.1, 2, cpu)));
}

}  // namespace
}  // namespace tideline
