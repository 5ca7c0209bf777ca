// Goal: a hop restores a bottleneck's codes through losses and restarts, and packs them singly for a node that takes no stream.
// video_hop_test.cpp has what a node does with the packets of any stream.
#include <algorithm>
#include <random>

#include <gtest/gtest.h>

#include "core/base/error_reason.h"
#include "node/daemon/video_hop.h"

namespace tideline {
namespace {

constexpr Codec kRange{Scheme::kRaw, Packing::kRange};

class CodeHop : public testing::Test {
 protected:
  CodeHop() {
    for (std::byte& value : code_) value = static_cast<std::byte>(random_() % 16);
  }
  static std::shared_ptr<VideoHop> open(Codec in, Codec out, const std::string& tensor = "bottleneck_code") {
    return VideoHop::open({.inputs = {tensor}, .outputs = {tensor}, .calls = !out.is_raw(), .codec_in = in, .codec_out = out}, 1)
        .value();
  }

  // The next code, as a stage hands it to its hop.
  TensorSet next_code(Codec codec = {}) {
    code_[random_() % code_.size()] ^= std::byte{1};
    auto owner = std::make_shared<Buffer>(encode(codec, TensorView{&spec_, code_}).value());
    TensorSet tensors;
    tensors.add(spec_, owner->span(), owner, wire::Encoding::kCoded);
    return tensors;
  }
  TensorSet send() {
    TensorSet tensors = next_code();
    packet_ = sender_->encode(tensors, connection_, 0).value();
    return tensors;
  }
  // As a stage reads it.
  bool holds_code(const TensorSet& tensors) const {
    const auto decoded = decode(tensors.bytes[0], "");
    return decoded && std::ranges::equal(decoded->data.span(), code_);
  }
  bool arrives(TensorSet tensors) { return receiver_->decode(tensors) && holds_code(tensors); }

  std::mt19937 random_{1};
  const TensorSpec spec_{"bottleneck_code", DType::kInt8, {1, 8, 16, 16}};
  std::vector<std::byte> code_ = std::vector<std::byte>(2048);
  std::shared_ptr<VideoHop> sender_ = open({}, kRange), receiver_ = open(kRange, {});
  std::uint64_t connection_ = 1;
  std::uint64_t packet_ = 0;
};

TEST_F(CodeHop, OneLossCostsOneKeyFrame) {
  EXPECT_TRUE(arrives(send()));
  const std::uint64_t key_bytes = sender_->recent_bytes();
  send();
  TensorSet after_gap = send();
  EXPECT_EQ(receiver_->decode(after_gap).error().reason, ErrorReason::kVideoGap);
  const std::uint64_t refused = packet_;
  sender_->report_loss(refused - 1);
  EXPECT_TRUE(arrives(send()));
  sender_->report_loss(refused);
  EXPECT_TRUE(arrives(send()));
  EXPECT_LT(10 * sender_->recent_bytes(), key_bytes);
}

TEST_F(CodeHop, ARestartedServerGetsAKeyFrame) {
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(arrives(send()));
  receiver_ = open(kRange, {});
  ++connection_;
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(arrives(send()));
}

TEST_F(CodeHop, ARelayStreamsASingleCode) {
  const auto relay = open(kRange, kRange);
  for (int i = 0; i < 2; ++i) {
    TensorSet tensors = next_code(kRange);
    ASSERT_TRUE(relay->decode(tensors) && relay->encode(tensors, 2, 0));
    EXPECT_FALSE(holds_code(tensors));
    EXPECT_TRUE(arrives(tensors));
  }
}

TEST_F(CodeHop, OtherTensorsAreNotStreamed) { EXPECT_EQ(open({}, kRange, "features"), nullptr); }

}  // namespace
}  // namespace tideline
