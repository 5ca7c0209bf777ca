// Goal: small frames are compact between ends that both announce it, arrive as they were sent, and any damage is noticed.
#include <gtest/gtest.h>

#include <random>

#include "net/transport/channel.h"
#include "net/transport/test_times.h"
#include "net/wire/compact_frame.h"

namespace tideline {
namespace {

class CompactFrames : public testing::Test {
 protected:
  void SetUp() override {
    const auto listener = transport_->listen({"127.0.0.1", 0}).value();
    caller_ = std::make_unique<Channel>(transport_->connect(listener->address(), soon()).value());
    node_ = std::make_unique<Channel>(listener->accept(soon()).value());
    caller_->send_compact_frames();
    node_->send_compact_frames();
  }
  // Sends a RUN with a video packet of so many bytes, and returns the bytes that it took besides.
  std::uint64_t overhead_of(std::uint64_t id, std::size_t bytes) {
    const std::int64_t shape[] = {1, 256, 256, 3};
    const wire::Run run{.epoch = 7,
                        .stage = 1,
                        .deadline_us = 1'000'000 - 777 * id,
                        .tensors = {wire::coded_tensor(0, DType::kUint8, shape, bytes).value()}};
    const std::vector<std::byte> packet(bytes);
    const std::span<const std::byte> piece(packet);
    const std::uint64_t before = caller_->connection().counters().sent_bytes;
    EXPECT_TRUE(caller_->send(id, run, {&piece, 1}, soon()));
    const Frame frame = node_->receive(soon()).value();
    EXPECT_EQ(decode<wire::Run>(frame).value(), run);
    EXPECT_TRUE(node_->skip_payload(frame, soon()));
    return caller_->connection().counters().sent_bytes - before - bytes;
  }

  std::unique_ptr<Transport> transport_ = make_loopback_transport();
  std::unique_ptr<Channel> caller_, node_;
};

TEST_F(CompactFrames, AVideoPacketHasAtMostThirtyBytesOfHead) {
  overhead_of(1, 8000);
  for (std::uint64_t id = 2; id < 300; ++id) ASSERT_LE(overhead_of(id, 1000 + id * 37 % 600), 30U) << id;
  EXPECT_EQ(overhead_of(300, wire::kCompactPayloadBytesMax + 1), 192U);
}

TEST_F(CompactFrames, MixWithStandardOnesInOneBatch) {
  std::mt19937 random(1);
  const auto some_bytes = [&](std::size_t limit) {
    const std::size_t sizes[] = {0, 1, random() % 80, random() % 80, limit, limit + 1};
    std::vector<std::byte> bytes(sizes[random() % std::size(sizes)]);
    for (std::byte& byte : bytes) byte = static_cast<std::byte>(random() % 3);
    return bytes;
  };
  struct Sent {
    std::uint64_t id;
    wire::FrameType type;
    std::vector<std::byte> meta, payload;
  };
  for (int round = 0; round < 200; ++round) {
    std::vector<Sent> batch;
    caller_->cork(true);
    while (batch.size() < 3) {
      const Sent& sent = batch.emplace_back(Sent{
          std::uint64_t{random()} << (random() % 33), random() % 2 == 0 ? wire::FrameType::kRun : wire::FrameType::kPrivateRound,
          some_bytes(wire::kCompactMetaBytesMax), some_bytes(wire::kCompactPayloadBytesMax)});
      const std::span<const std::byte> piece(sent.payload);
      ASSERT_TRUE(caller_->send_frame(sent.id, sent.type, sent.meta, {&piece, 1}, soon()));
    }
    ASSERT_TRUE(caller_->flush(soon()));
    for (const Sent& sent : batch) {
      const Frame frame = node_->receive(soon()).value();
      std::vector<std::byte> payload(frame.header.payload_bytes);
      const std::span<std::byte> piece(payload);
      ASSERT_TRUE(node_->receive_payload(frame, {&piece, 1}, soon()));
      ASSERT_TRUE(frame.header.request_id == sent.id && frame.header.type == sent.type && payload == sent.payload &&
                  std::ranges::equal(frame.meta, sent.meta))
          << "round " << round;
    }
  }
}

TEST_F(CompactFrames, OneThatWasReadAheadIsSeen) {
  caller_->cork(true);
  ASSERT_TRUE(caller_->send(1, wire::Ping{}, soon()) && caller_->send(2, wire::Ping{}, soon()) && caller_->flush(soon()));
  for (const bool has_more : {true, false}) {
    ASSERT_TRUE(node_->receive(soon()));
    EXPECT_EQ(node_->has_frame(), has_more);
  }
}

TEST(CompactHeads, GoldenBytesAndEveryFlippedBit) {
  const auto bytes_of = [](std::initializer_list<int> values) {
    std::vector<std::byte> bytes;
    for (const int value : values) bytes.push_back(static_cast<std::byte>(value));
    return bytes;
  };
  wire::CompactHeads sent;
  std::vector<std::byte> first, second;
  sent.encode({.type = wire::FrameType::kRun, .request_id = 1, .meta_bytes = 2}, bytes_of({7, 8}), first);
  sent.commit();
  sent.encode({.type = wire::FrameType::kRun, .request_id = 2, .payload_bytes = 258, .meta_bytes = 3}, bytes_of({7, 9, 0}),
              second);
  EXPECT_EQ(std::vector(second.begin(), second.end() - 4), bytes_of({0xa0, 3, 0, 2, 0, 2, 1, 0x01, 0x02, 2, 9}));
  EXPECT_FALSE(wire::CompactHeads().decode(second)) << "without its predecessor";
  wire::CompactHeads received;
  ASSERT_TRUE(received.decode(first));
  for (std::size_t bit = 0; bit < 8 * second.size(); ++bit) {
    std::vector<std::byte> damaged = second;
    damaged[bit / 8] ^= std::byte{1} << (bit % 8);
    EXPECT_FALSE(received.decode(damaged)) << bit;
  }
  EXPECT_TRUE(received.decode(second));
}

}  // namespace
}  // namespace tideline
