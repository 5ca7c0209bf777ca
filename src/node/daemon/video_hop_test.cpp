// Goal: a cancelled or expired request costs its H.264 stream nothing, and a lost packet costs one key frame.
// Method: the real coder on one still image of noise, whose key frames are large and whose other frames are tiny.
#include <atomic>
#include <csignal>
#include <random>

#include <gmock/gmock.h>

#include "core/base/mutex.h"
#include "core/base/refusals.h"
#include "core/codec/video.h"
#include "node/daemon/faults_fixture.h"
#include "runtime/camera/scaled_video.h"

namespace tideline {
namespace {

constexpr Codec kH264{.scheme = kScaledVideo, .quality = 27};
constexpr std::array<std::int64_t, 3> kImageShape{64, 64, 3};
constexpr std::uint64_t kKeyFrameBytesMin = 1000;

class VideoStream : public FaultsTest {
 protected:
  void SetUp() override {
    (void)std::signal(SIGPIPE, SIG_IGN);
    FaultsTest::SetUp();
    std::mt19937 random(1);
    for (char& value : pixels_) value = static_cast<char>(random());
    control_.emplace(*transport_, options_[0].listen, wire::ConnectionKind::kControl, session_);
    data_.emplace(*transport_, options_[0].listen, wire::ConnectionKind::kData, session_);
  }
  void install(wire::ProgramStage stage) {
    stage.inputs = stage.outputs = {"x"};
    const auto installed = data_->ask<wire::ProgramInstalled>(100, wire::InstallProgram{1, {stage}});
    ASSERT_TRUE(installed) << installed.error().message;
  }
  void send(std::uint64_t id, const wire::WireTensor& tensor, const std::string& bytes, std::uint64_t deadline_us = 60'000'000) {
    const auto piece = std::as_bytes(std::span(bytes));
    ASSERT_TRUE(data_->send(id, wire::Run{.epoch = 1, .deadline_us = deadline_us, .tensors = {tensor}, .quantiser = quantiser_},
                            {&piece, 1}));
  }
  // Returns when the node has it.
  void cancel(std::uint64_t id) {
    ASSERT_TRUE(control_->cancel(id));
    ASSERT_TRUE(control_->ask<wire::NodeStatus>(100, wire::GetStatus{}));
  }
  ErrorCode next_error() { return data_->receive<wire::RunResult>().error().code; }

  std::string pixels_ = std::string(std::size_t{64} * 64 * 3, '\0');
  std::uint8_t quantiser_ = 0;  // of the next requests
  const wire::SessionId session_ = wire::random_session_id();
  std::optional<RawCaller> control_, data_;
};

TEST_F(VideoStream, APacketWhoseCancelCameFirstIsStillDecoded) {
  install({.codec_in = kH264});
  camera::ScaledVideo encoder;
  for (std::uint64_t id = 1; id <= 3; ++id) {
    if (id == 2) cancel(id);
    std::string packet = encoder.encode(kImageShape, pixels_, kH264.quality).value().bytes;
    packet.resize(std::max(packet.size(), encoded_head_bytes(kImageShape.size())));
    send(id, wire::coded_tensor(0, DType::kUint8, kImageShape, packet.size()).value(), packet);
    const auto result = data_->receive<wire::RunResult>();
    if (id == 2)
      EXPECT_EQ(result.error().code, ErrorCode::kCancelled);
    else
      EXPECT_TRUE(result) << id << ": " << result.error().message;
  }
}

// The first node encodes, and the next one responds only when the test says so.
class VideoSender : public VideoStream {
 protected:
  void SetUp() override {
    VideoStream::SetUp();
    far_.emplace(*transport_, "far", Address{"127.0.0.1", 700}, [this](Channel& channel, std::uint64_t, const wire::Run& run) {
      const MutexLock lock(mutex_);
      line_ = &channel;
      frames_ += run.tensors.front().bytes >= kKeyFrameBytesMin ? 'I' : 'P';
      bytes_ = run.tensors.front().bytes;
    });
    install({.calls = true, .next = 1, .next_node = "far", .next_address = "127.0.0.1:700", .codec_out = codec_});
  }
  void offer(std::uint64_t deadline_us = 60'000'000) {
    send(++last_id_, wire::wire_tensor(0, DType::kUint8, kImageShape).value(), pixels_, deadline_us);
  }
  std::string frames() {
    const MutexLock lock(mutex_);
    return frames_;
  }
  // Returns when the next node has it.
  void pass_one() {
    const std::size_t before = frames().size();
    offer();
    ASSERT_TRUE(soon([&] { return frames().size() > before; }));
  }
  void refuse(std::uint64_t id, const Error& error) {
    const MutexLock lock(mutex_);
    ASSERT_TRUE(line_->send(id, wire::to_message(error, "far"), kNoDeadline));
  }

  const Error gap_ = video_gap("[test]"), late_{ErrorCode::kDeadlineExceeded, "[test]"};
  Codec codec_ = kH264;
  std::atomic<std::uint64_t> bytes_ = 0;  // of the latest packet
  std::uint64_t last_id_ = 0;
  Mutex mutex_;
  Channel* line_ TIDELINE_GUARDED_BY(mutex_) = nullptr;
  std::string frames_ TIDELINE_GUARDED_BY(mutex_);
  std::optional<FakeNode> far_;  // last: its threads use the members above
};

class QuantisedSender : public VideoSender {
 protected:
  QuantisedSender() { codec_ = quantised_video(20); }
};

TEST_F(QuantisedSender, ARequestSetsTheQuantiserOfItsOwnFrame) {
  std::mt19937 random(2);
  std::vector<std::uint64_t> bytes;
  for (const int quantiser : {0, 45, 0}) {
    for (char& value : pixels_) value = static_cast<char>(random());
    quantiser_ = static_cast<std::uint8_t>(quantiser);
    pass_one();
    bytes.push_back(bytes_);
  }
  // A change of only 16 blocks gets a part of the coarser quantiser.
  EXPECT_LT(5 * bytes[1], 4 * std::min(bytes[0], bytes[2]));
}

TEST_F(VideoSender, AQuantiserIsRefusedForARateFactor) {
  quantiser_ = 45;
  offer();
  EXPECT_EQ(next_error(), ErrorCode::kInvalidArgument);
}

TEST_F(VideoSender, OneLossCostsOneKeyFrame) {
  for (int i = 0; i < 3; ++i) pass_one();
  for (const std::uint64_t id : {2U, 3U}) {
    refuse(id, gap_);
    EXPECT_EQ(next_error(), ErrorCode::kOverloaded);
    pass_one();
  }
  EXPECT_EQ(frames(), "IPPIP");
}

TEST_F(VideoSender, ALossCountsAlsoWhenNobodyWaitsForItsRequest) {
  for (int i = 0; i < 2; ++i) pass_one();
  cancel(2);
  EXPECT_EQ(next_error(), ErrorCode::kCancelled);
  pass_one();
  refuse(2, gap_);
  refuse(1, late_);
  EXPECT_EQ(next_error(), ErrorCode::kDeadlineExceeded);
  pass_one();
  EXPECT_EQ(frames(), "IPPI");
}

TEST_F(VideoSender, WhatEndsInTheQueueIsNeitherEncodedNorSent) {
  // Until the next node's credit is used up.
  for (int i = 0; i < 16; ++i) pass_one();
  offer(50'000);
  EXPECT_EQ(next_error(), ErrorCode::kDeadlineExceeded);
  offer();
  cancel(last_id_);
  EXPECT_EQ(next_error(), ErrorCode::kCancelled);
  refuse(1, late_);
  EXPECT_EQ(next_error(), ErrorCode::kDeadlineExceeded);
  pass_one();
  EXPECT_EQ(frames(), "I" + std::string(16, 'P'));
}

}  // namespace
}  // namespace tideline
