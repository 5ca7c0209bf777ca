// Goal: a pipe's frames reach whoever takes them, by the task's rule, and a writer without usable frames is away. Method: pipes,
// with a writer that is faster or slower than who takes frames.
#include <cstring>

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include "control/tasks/frame_pipe.h"
#include "core/platform/descriptor.h"
#include "core/platform/no_threads.h"
#include "core/tensor/npy.h"
#include "runtime/camera/sample_frames.h"

namespace tideline::fleet {
namespace {

using namespace std::chrono_literals;
using namespace camera::samples;
using testing::HasSubstr;

class FramePipeTest : public testing::Test {
 protected:
  FramePipeTest() {
    int ends[2];
    EXPECT_EQ(::pipe(ends), 0);
    out_ = Descriptor(ends[0]);
    in_ = Descriptor(ends[1]);
  }
  void open(DropRule rule) {
    auto pipe = FramePipe::open(out_.get(), [](const std::string& frame) -> Result<std::vector<Tensor>> {
      TIDELINE_TRY(Tensor tensor, parse_npy(frame, "x"));
      std::vector<Tensor> values;
      values.push_back(std::move(tensor));
      return values;
    });
    ASSERT_TRUE(pipe) << pipe.error().message;
    pipe_ = std::move(*pipe);
    pipe_->set_rule(rule);
  }
  void write(const std::string& bytes) { ASSERT_EQ(::write(in_.get(), bytes.data(), bytes.size()), ssize_t(bytes.size())); }
  bool soon(const std::function<bool(const FrameCounts&)>& condition) const {
    for (int tries = 0; tries < 2000; ++tries) {
      if (condition(pipe_->counts())) return true;
      std::this_thread::sleep_for(5ms);
    }
    return false;
  }
  // The number in the frame that waits; -1: none does.
  float take() {
    const auto values = pipe_->wait({}, {});
    float number = -1;
    if (values) std::memcpy(&number, values->values.front().data.data(), sizeof number);
    return number;
  }
  Descriptor out_, in_;
  std::unique_ptr<FramePipe> pipe_;
};

TEST_F(FramePipeTest, WithoutARuleTheWriterWaits) {
  open(DropRule::kNone);
  EXPECT_EQ(take(), -1);
  for (int n = 0; n < 20; ++n) write(npy(static_cast<float>(n)));
  for (int n = 0; n < 20; ++n) {
    float frame = -1;
    ASSERT_TRUE(soon([&](const FrameCounts&) { return (frame = take()) >= 0; }));
    EXPECT_EQ(frame, n);
  }
  in_.reset();
  ASSERT_TRUE(soon([](const FrameCounts& counts) { return counts.ended; }));
  EXPECT_EQ(pipe_->counts().dropped, 0u);
  EXPECT_EQ(pipe_->counts().why, "");
}

TEST_F(FramePipeTest, TheRuleSaysWhichFrameGoes) {
  open(DropRule::kOldest);
  for (int n = 0; n < 20; ++n) write(npy(static_cast<float>(n)));
  ASSERT_TRUE(soon([](const FrameCounts& counts) { return counts.read == 20 && counts.dropped == 19; }));
  EXPECT_EQ(take(), 19);
  pipe_->set_rule(DropRule::kNewest);
  for (int n = 20; n < 25; ++n) write(npy(static_cast<float>(n)));
  ASSERT_TRUE(soon([](const FrameCounts& counts) { return counts.read == 25 && counts.dropped == 23; }));
  EXPECT_EQ(take(), 20);
}

TEST_F(FramePipeTest, BadFramesGoAndTheStreamGoesOn) {
  open(DropRule::kNone);
  write(png() + npy(3));
  ASSERT_TRUE(soon([&](const FrameCounts& counts) { return counts.read == 2; }));
  EXPECT_EQ(pipe_->counts().bad, 1u);
  EXPECT_EQ(take(), 3);
  write("what is this? \x80\x81" + npy(4));
  ASSERT_TRUE(soon([](const FrameCounts& counts) { return counts.read == 4; }));
  EXPECT_EQ(pipe_->counts().bad, 2u);
  EXPECT_THAT(pipe_->counts().why, HasSubstr("found other data"));
  EXPECT_EQ(take(), 4);
  EXPECT_FALSE(pipe_->counts().ended);
  write(npy(5).substr(0, 70));
  in_.reset();
  ASSERT_TRUE(soon([](const FrameCounts& counts) { return counts.ended; }));
  EXPECT_THAT(pipe_->counts().why, HasSubstr("cut off after 70 bytes"));
}

// Behind damage a picture may be a thumbnail of the damaged one: it is held back until the next bytes, or until none come.
TEST_F(FramePipeTest, AWholeFrameDoesNotWaitForTheNextOne) {
  auto pipe =
      FramePipe::open(out_.get(), [](const std::string&) -> Result<std::vector<Tensor>> { return std::vector<Tensor>(); });
  ASSERT_TRUE(pipe);
  pipe_ = std::move(*pipe);
  write(jpeg(8, 1).substr(100) + jpeg(8, 2));
  ASSERT_TRUE(soon([](const FrameCounts& counts) { return counts.read == 2; }));
  EXPECT_EQ(pipe_->counts().bad, 1u);
}

TEST_F(FramePipeTest, AStreamWithoutFramesSaysWhatWasExpected) {
  open(DropRule::kNone);
  write("no frame at all\n");
  in_.reset();
  ASSERT_TRUE(soon([](const FrameCounts& counts) { return counts.ended; }));
  EXPECT_EQ(pipe_->counts().read, 0u);
  EXPECT_THAT(pipe_->counts().why, HasSubstr("expected a JPEG, a PNG or an .npy array"));
}

TEST_F(FramePipeTest, AWriterWithoutUsableFramesIsAway) {
  open(DropRule::kNone);
  pipe_->set_gap_max(20ms);
  ASSERT_TRUE(soon([](const FrameCounts& counts) { return counts.is_away; }));
  EXPECT_THAT(pipe_->counts().why, HasSubstr("no frame arrives on standard input"));
  write(png());
  ASSERT_TRUE(soon([](const FrameCounts& counts) { return counts.bad == 1; }));
  EXPECT_TRUE(pipe_->counts().is_away);
  EXPECT_THAT(pipe_->counts().why, HasSubstr("npy"));
  write(npy(1));
  EXPECT_TRUE(soon([](const FrameCounts& counts) { return !counts.is_away; })) << "a frame waits, however long";
  EXPECT_EQ(take(), 1);
  EXPECT_TRUE(soon([](const FrameCounts& counts) { return counts.is_away; }));
}

TEST_F(FramePipeTest, ItEndsWhileAFrameWaits) {
  open(DropRule::kNone);
  write(npy(1) + npy(2));
  ASSERT_TRUE(soon([](const FrameCounts& counts) { return counts.read == 2; }));
  pipe_.reset();
}

TEST_F(FramePipeTest, WithoutAThreadItIsNotOpened) {
  const NoThreads none;
  EXPECT_EQ(FramePipe::open(out_.get(), {}).error().code, ErrorCode::kOverloaded);
}

}  // namespace
}  // namespace tideline::fleet
