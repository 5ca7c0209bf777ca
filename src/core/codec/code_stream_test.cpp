// Goal: a stream of codes restores every value, takes few bytes for a still scene, and decodes nothing after a gap.
#include "core/codec/code_stream.h"

#include <algorithm>
#include <array>
#include <random>

#include <gtest/gtest.h>

#include "core/base/error_reason.h"
#include "core/codec/codec.h"

namespace tideline {
namespace {

class CodeStreamTest : public testing::Test {
 protected:
  CodeStreamTest() { change(code_.size()); }

  void change(std::size_t count, int spread = 9) {
    std::uniform_int_distribution<int> value(-spread, spread);
    for (std::size_t i = 0; i < count; ++i) code_[random_() % code_.size()] = static_cast<std::byte>(value(random_));
  }
  std::string next_packet() {
    change(40);
    return encoder_.encode(shape_, code_).value();
  }
  bool restores(const std::string& packet) {
    const auto decoded = decoder_.decode(shape_, packet);
    return decoded && std::ranges::equal(decoded->span(), code_);
  }
  bool is_gap(const std::string& packet) {
    const auto decoded = decoder_.decode(shape_, packet);
    return !decoded && decoded.error().reason == ErrorReason::kVideoGap;
  }
  std::size_t bytes_alone() const {
    const TensorSpec spec{"", DType::kInt8, shape_};
    return encode({Scheme::kRaw, Packing::kRange}, TensorView{&spec, code_})->size();
  }

  std::mt19937 random_{1};
  std::vector<std::int64_t> shape_{1, 24, 13, 13};
  std::vector<std::byte> code_ = std::vector<std::byte>(std::size_t{24} * 13 * 13);
  CodeStream encoder_, decoder_;
};

TEST_F(CodeStreamTest, ASceneThatChangesLittleTakesAFractionOfTheBytes) {
  EXPECT_TRUE(restores(next_packet()));
  for (int frame = 0; frame < 30; ++frame) {
    const std::string packet = next_packet();
    ASSERT_TRUE(restores(packet)) << frame;
    EXPECT_LT(3 * packet.size(), bytes_alone()) << frame;
  }
}

TEST_F(CodeStreamTest, UnrelatedCodesTakeNoMoreThanAlone) {
  for (int frame = 0; frame < 10; ++frame) {
    change(10 * code_.size());
    const std::string packet = next_packet();
    ASSERT_TRUE(restores(packet)) << frame;
    EXPECT_LE(packet.size(), bytes_alone()) << frame;
  }
}

TEST_F(CodeStreamTest, ResidualsWrapAroundAndAStillCodeIsPadded) {
  for (std::size_t frame = 0; frame < 40; ++frame) {
    std::ranges::fill(code_, std::byte{0x7f});
    if (frame < 10) std::fill_n(code_.begin(), 50 * (frame % 2), std::byte{0x80});
    const std::string packet = encoder_.encode(shape_, code_).value();
    ASSERT_TRUE(restores(packet)) << frame;
    EXPECT_GE(packet.size(), encoded_head_bytes(shape_.size()));
  }
}

TEST_F(CodeStreamTest, NothingIsDecodedBetweenALossAndTheNextKeyFrame) {
  EXPECT_TRUE(restores(next_packet()));
  const std::string first = next_packet();
  EXPECT_TRUE(restores(first));
  EXPECT_TRUE(is_gap(first)) << "repeated";
  EXPECT_TRUE(restores(next_packet()));
  next_packet();
  EXPECT_TRUE(is_gap(next_packet())) << "after a loss";
  encoder_.restart();
  EXPECT_TRUE(restores(next_packet()));
  EXPECT_TRUE(is_gap(first)) << "the right number of an earlier run";
  decoder_ = {};
  EXPECT_TRUE(is_gap(next_packet())) << "a new decoder";
}

TEST_F(CodeStreamTest, NoiseGivesNoPacketAndAnotherShapeStartsARun) {
  EXPECT_TRUE(restores(next_packet()));
  std::vector<std::byte> noise(code_.size());
  std::ranges::generate(noise, [&] { return static_cast<std::byte>(random_()); });
  EXPECT_FALSE(encoder_.encode(shape_, noise));
  EXPECT_TRUE(restores(next_packet()));
  shape_ = {1, 12, 26, 13};
  decoder_ = {};
  EXPECT_TRUE(restores(next_packet()));
}

TEST_F(CodeStreamTest, ADamagedPacketIsRefusedAndEndsTheRun) {
  EXPECT_TRUE(restores(next_packet()));
  const std::string packet = next_packet();
  for (std::size_t size = 0; size < packet.size(); ++size)
    EXPECT_EQ(CodeStream(decoder_).decode(shape_, packet.substr(0, size)).error().code, ErrorCode::kCorrupt) << size;
  EXPECT_FALSE(CodeStream(decoder_).decode(std::array<std::int64_t, 2>{1 << 20, 1 << 20}, packet));
  EXPECT_EQ(decoder_.decode(std::array<std::int64_t, 4>{1, 48, 13, 13}, packet).error().code, ErrorCode::kCorrupt);
  EXPECT_TRUE(is_gap(packet));
}

// All nodes must compute the same mean.
TEST(CodeStreamFormat, ThePredictionIsTheRoundedMeanWithThreeEighthsOfTheNewestCode) {
  const std::vector<std::int64_t> shape{4, 64};
  const TensorSpec spec{"", DType::kInt8, shape};
  constexpr std::size_t kPackingAt = 24;
  CodeStream encoder;
  // The means before each frame are none, -40, -35.5 and -33.4.
  for (const auto& [value, residual] : std::array<std::array<int, 2>, 4>{{{-40, -40}, {-28, 12}, {-30, 5}, {-35, -2}}}) {
    const std::vector<std::byte> code(256, static_cast<std::byte>(value)), residuals(256, static_cast<std::byte>(residual));
    const Buffer alone = encode({Scheme::kRaw, Packing::kRange}, TensorView{&spec, residuals}).value();
    const std::span<const std::byte> packing = alone.span().subspan(encoded_head_bytes(shape.size()));
    const std::string packet = encoder.encode(shape, code).value();
    EXPECT_TRUE(packet.starts_with("TLD\x01"));
    EXPECT_TRUE(std::ranges::equal(std::as_bytes(std::span(packet)).subspan(kPackingAt, packing.size()), packing)) << value;
  }
}

}  // namespace
}  // namespace tideline
