// Goal: those who look at the same command each have its newest frame; it is started again when it ends, and leaves nothing
// behind. Method: commands of the shell that print arrays; waited for, never timed.
#include "control/tasks/shared_frames.h"

#include <csignal>

#include <filesystem>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "core/tensor/npy.h"
#include "net/transport/transport.h"

namespace tideline::fleet {
namespace {

using namespace std::chrono_literals;

class SharedFramesTest : public testing::Test {
 protected:
  SharedFramesTest() {
    const float value = 1;
    const TensorSpec spec{"x", DType::kFloat32, {1}};
    frame_ = *write_npy({&spec, std::as_bytes(std::span(&value, 1))});
    EXPECT_TRUE(write_file_atomic(file("frame"), frame_));
  }
  std::string file(const std::string& name) const { return folder_.path() + "/" + name; }
  static std::shared_ptr<SharedFrames> open(const std::string& command) {
    auto frames = SharedFrames::open({FrameOrigin::Kind::kCommand, command}, 10);
    EXPECT_TRUE(frames) << frames.error().message;
    return *frames;
  }
  static bool soon(const std::function<bool()>& condition) {
    for (int tries = 0; tries < 4000 && !condition(); ++tries) std::this_thread::sleep_for(5ms);
    return condition();
  }
  const TempFolder folder_ = *TempFolder::make("tideline-frames-test");
  std::string frame_;
};

TEST_F(SharedFramesTest, EveryoneHasTheNewest) {
  const auto frames = open("cat " + file("frame") + " " + file("frame") + "; exec sleep 60");
  ASSERT_TRUE(soon([&] { return frames->state().frames == 2; }));
  for (int looker = 0; looker < 2; ++looker) {
    const auto reader = frames->reader();
    const auto seen = reader->wait(deadline_in(20s), {});
    ASSERT_TRUE(seen);
    EXPECT_EQ(seen->bytes, frame_);
    EXPECT_GT(seen->taken_ms, 0);
    EXPECT_FALSE(reader->wait(deadline_in(1ms), {}));
  }
  EXPECT_EQ(frames->state().away_since, 0);
}

TEST_F(SharedFramesTest, ACommandThatEndsIsStartedAgain) {
  const auto frames = open("cat " + file("frame") + "; exit 3");
  ASSERT_TRUE(soon([&] { return frames->state().away_since > 0; }));
  EXPECT_THAT(frames->state().trouble, testing::HasSubstr("has ended with exit code 3; it is started again"));
  EXPECT_TRUE(soon([&] { return frames->state().frames >= 2; }));
}

TEST_F(SharedFramesTest, ACommandWithoutFramesIsAwayUntilOneComes) {
  const std::string command =
      "until [ -e " + file("go") + " ]; do echo 1,2,3; sleep 0.05; done; while cat " + file("frame") + "; do sleep 0.05; done";
  const auto frames = *SharedFrames::open({.kind = FrameOrigin::Kind::kCommand, .text = command, .timeout = 200ms}, 10);
  ASSERT_TRUE(soon([&] { return frames->state().away_since > 0; }));
  EXPECT_THAT(frames->state().trouble, testing::HasSubstr("expected"));
  ASSERT_TRUE(write_file_atomic(file("go"), ""));
  EXPECT_TRUE(soon([&] { return frames->state().trouble.empty(); }));
}

TEST_F(SharedFramesTest, ACommandLeavesNothingBehind) {
  auto frames = open("sleep 60 & echo $! > " + file("child") + "; cat " + file("frame") + "; wait");
  ASSERT_TRUE(soon([&] { return frames->state().frames == 1; }));
  const int child = std::stoi(*read_file(file("child"), 100));
  EXPECT_EQ(::kill(child, 0), 0);
  frames.reset();
  // Whoever inherits it may not have looked yet.
  EXPECT_TRUE(soon([&] {
    const auto stat = read_file("/proc/" + std::to_string(child) + "/stat", 4096);
    return !stat || stat->find(") Z ") != std::string::npos;
  }));
}

}  // namespace
}  // namespace tideline::fleet
